// Plans -> the files of a bundle, one at a time; SHA256SUMS in the format of coreutils comes last.

import { createDiagnostic, type Diagnostic } from '../diagnostics/diagnostic.ts';
import { type ScriptSummary, summarizeScript } from '../emit/parts.ts';
import { createReviewEmitter } from '../emit/review/checklist.ts';
import { emitRunbookHtml } from '../emit/runbook/html.ts';
import { buildRunbookView, emitChoice, emitRunbook } from '../emit/runbook/runbook.ts';
import { emitRecover } from '../emit/scripts/recover.ts';
import { createScriptEmitter, type EmittedFile } from '../emit/scripts/script.ts';
import type { Templates } from '../emit/templates.ts';
import { emitTriage } from '../emit/triage.ts';
import type { Plan } from '../plan/ir.ts';
import { type ToolFile, toolPath } from '../tools/tool.ts';
import { sha256 } from '../util/sha256.ts';

/** The manifest of a bundle: `<sha256>  <path>` for every other file, sorted by path. */
export const manifestName = 'SHA256SUMS';

/** Its signature, next to it. It is the only file of a bundle that is not listed. */
export const signatureName = `${manifestName}.sig`;

/** Files are produced on demand: the bundle of a large cluster does not fit in memory. */
export type Files = Iterable<EmittedFile>;

/** What is written: the files of a bundle, and the tools that its plan lists. */
export type Contents = Iterable<EmittedFile | ToolFile>;

/** The bytes of a file as it is written. */
export function getFileBytes(file: EmittedFile | ToolFile): Buffer {
  if ('text' in file) return Buffer.from(file.text);
  const { buffer, byteOffset, byteLength } = file.bytes;
  return Buffer.from(buffer, byteOffset, byteLength);
}

/** A bundle together with its tools. SHA256SUMS comes last, as without them. */
export function* withTools(
  files: Files,
  tools: Iterable<ToolFile>,
): Generator<EmittedFile | ToolFile> {
  yield* tools;
  yield* files;
}

/**
 * The bundle of the plans. After an incident there is one plan, and it is the bundle. Before an
 * incident each plan has a folder with the name of its recovery host.
 *
 * @param inventory text of the inventory, or null if only the plan is known
 */
export function emitBundle(
  plans: readonly Plan[],
  inventory: string | null,
  templates: Templates,
): Files {
  const [plan] = plans;
  if (plan === undefined) throw new Error('a bundle without a plan');
  if (plan.quorum.verdict === 'lost') return emitPlanBundle(plan, inventory, templates);
  return summed(candidates(plans, inventory, templates), toolSums(plan));
}

/** The bundle of a single plan. */
export function emitPlanBundle(plan: Plan, inventory: string | null, templates: Templates): Files {
  return summed(planFiles(plan, inventory, templates), toolSums(plan));
}

function toolSums({ tools = [] }: Plan): readonly ManifestEntry[] {
  return tools.map((tool) => ({ path: toolPath(tool), sha256: tool.sha256 }));
}

function* candidates(
  plans: readonly Plan[],
  inventory: string | null,
  templates: Templates,
): Generator<EmittedFile> {
  yield { path: 'README.md', mode: 0o644, text: emitChoice(plans, templates) };
  if (inventory !== null) yield inventoryFile(inventory);
  const [first] = plans as readonly [Plan];
  const reviewed = createReviewEmitter();
  yield* emitTriage(first, templates).map(reviewed.add);
  for (const plan of plans) {
    // The tools are there once, next to the folders.
    for (const file of summed(planFiles(plan, inventory, templates), [])) {
      yield reviewed.add({ ...file, path: `${plan.recovery.host}/${file.path}` });
    }
  }
  yield* reviewed.files(`cluster ${first.cluster.name}, for every recovery host`, first, templates);
}

function* planFiles(
  plan: Plan,
  inventory: string | null,
  templates: Templates,
): Generator<EmittedFile> {
  yield { path: 'plan.json', mode: 0o644, text: serializePlan(plan) };
  if (inventory !== null) yield inventoryFile(inventory);
  const emitScript = createScriptEmitter(plan, templates);
  const pages = new Map<string, ScriptSummary>();
  const reviewed = createReviewEmitter();
  for (const script of plan.scripts) {
    const file = reviewed.add(emitScript(script));
    pages.set(script.path, summarizeScript(file.text));
    yield file;
  }
  yield reviewed.add(emitRecover(plan, templates));
  yield* emitTriage(plan, templates).map(reviewed.add);
  const runbook = buildRunbookView(plan, pages);
  yield { path: 'RUNBOOK.md', mode: 0o644, text: emitRunbook(runbook, templates) };
  yield { path: 'RUNBOOK.html', mode: 0o644, text: emitRunbookHtml(runbook, templates) };
  const title = `recovery of cluster ${plan.cluster.name} on ${plan.recovery.host}`;
  yield* reviewed.files(title, plan, templates);
}

/** The text of plan.json. */
export function serializePlan(plan: Plan): string {
  return `${JSON.stringify(plan, null, 2)}\n`;
}

// Only line ends are changed, so that a bundle has the same bytes whatever the inventory's editor.
function inventoryFile(text: string): EmittedFile {
  const lines = text.replaceAll('\r\n', '\n');
  return { path: 'inventory.json', mode: 0o644, text: lines.endsWith('\n') ? lines : `${lines}\n` };
}

function* summed(files: Files, tools: readonly ManifestEntry[]): Generator<EmittedFile> {
  const sums: ManifestEntry[] = [...tools];
  for (const file of files) {
    sums.push({ path: file.path, sha256: sha256(file.text) });
    yield file;
  }
  yield { path: manifestName, mode: 0o644, text: manifestText(sums) };
}

/** One line of a manifest. */
export interface ManifestEntry {
  readonly path: string;
  readonly sha256: string;
}

/** The text of a manifest, sorted by path. */
function manifestText(sums: readonly ManifestEntry[]): string {
  const sorted = [...sums].sort((a, b) => (a.path < b.path ? -1 : 1));
  return sorted.map(({ path, sha256 }) => `${sha256}  ${path}\n`).join('');
}

/**
 * The lines of a manifest, or null if it is not one of ours. Paths that leave the directory are not
 * accepted.
 */
export function readManifest(text: string): readonly ManifestEntry[] | null {
  const sums: ManifestEntry[] = [];
  for (const line of text.split('\n').slice(0, -1)) {
    const [, sha256, path] = /^([0-9a-f]{64}) {2}([^\\\r]+)$/u.exec(line) ?? [];
    if (sha256 === undefined || path === undefined || !staysInside(path)) return null;
    sums.push({ sha256, path });
  }
  return sums.length === 0 || !text.endsWith('\n') ? null : sums;
}

/** Whether a path stays inside the bundle and has no empty, `.` or `..` part. */
function staysInside(path: string): boolean {
  return path.split('/').every((part) => part !== '' && part !== '.' && part !== '..');
}

/** Why no file of a bundle is as compiled, if its SHA256SUMS has Windows line ends; null if it has not. */
export function checkLineEndings(name: string, manifest: string): Diagnostic | null {
  if (!manifest.includes('\r\n')) return null;
  return createDiagnostic('BUN045', name, {
    what: `${manifestName} of ${name} has Windows line ends`,
    why: 'The bundle was copied as text, which changes every file.',
    remedy: 'Copy it again without conversion, such as in an archive of "plan pack".',
  });
}
