// Generates a bundle's files one at a time, ending with SHA256SUMS in coreutils format.

import { createDiagnostic, type Diagnostic } from '../diagnostics/diagnostic.ts';
import { emitManual } from '../emit/manual.ts';
import { memoizeLast } from '../emit/memoize.ts';
import { type ScriptSummary, summarizeScript } from '../emit/parts.ts';
import { createReviewEmitter } from '../emit/review/checklist.ts';
import { emitRunbookHtml } from '../emit/runbook/html.ts';
import { buildRunbookView, emitChoice, emitRunbook } from '../emit/runbook/runbook.ts';
import { emitRecover, emitTopLevelRecover } from '../emit/scripts/recover.ts';
import { createScriptEmitter, type EmittedFile } from '../emit/scripts/script.ts';
import { emitSetUp } from '../emit/scripts/set-up.ts';
import type { Templates } from '../emit/templates.ts';
import { emitTriage } from '../emit/triage.ts';
import { sha256 } from '../io/sha256.ts';
import type { Plan } from '../plan/ir.ts';
import { type ToolFile, toolPath } from '../tools/tool.ts';

/** The manifest of a bundle: `<sha256>  <path>` for every other file, sorted by path. */
export const manifestName = 'SHA256SUMS';

/** The detached signature, which the manifest cannot list. */
export const signatureName = `${manifestName}.sig`;

/** Files are produced on demand: the bundle of a large cluster does not fit in memory. */
export type Files = Iterable<EmittedFile>;

export type Contents = Iterable<EmittedFile | ToolFile>;

export function getFileBytes(file: EmittedFile | ToolFile): Buffer {
  if ('text' in file) return Buffer.from(file.text);
  const { buffer, byteOffset, byteLength } = file.bytes;
  return Buffer.from(buffer, byteOffset, byteLength);
}

export function* withTools(
  files: Files,
  tools: Iterable<ToolFile>,
): Generator<EmittedFile | ToolFile> {
  yield* tools;
  yield* files;
}

/**
 * Emits the single plan of an incident, or a pre-incident bundle with one directory per recovery
 * host. `inventory` is null when only the plan is available.
 */
export function emitBundle(
  plans: readonly Plan[],
  inventory: string | null,
  templates: Templates,
): Files {
  const [plan] = plans;
  if (plan === undefined) throw new Error('a bundle without a plan');
  if (plan.quorum.verdict === 'lost') return emitPlanBundle(plan, inventory, templates);
  return withManifest(emitPreIncidentFiles(plans, inventory, templates), toolSums(plan));
}

export function emitPlanBundle(plan: Plan, inventory: string | null, templates: Templates): Files {
  return withManifest(emitPlanFiles(plan, inventory, templates), toolSums(plan));
}

function toolSums({ tools = [] }: Plan): readonly ManifestEntry[] {
  return tools.map((tool) => ({ path: toolPath(tool), sha256: tool.sha256 }));
}

function* emitPreIncidentFiles(
  plans: readonly Plan[],
  inventory: string | null,
  templates: Templates,
): Generator<EmittedFile> {
  yield { path: 'README.md', mode: 0o644, text: emitChoice(plans, templates) };
  if (inventory !== null) yield inventoryFile(inventory);
  const [first] = plans as readonly [Plan];
  const reviewed = createReviewEmitter();
  for (const plan of plans) {
    // Tools are stored once, at the top level.
    for (const file of withManifest(emitPlanFiles(plan, inventory, templates), [])) {
      yield reviewed.add({ ...file, path: `${plan.recovery.host}/${file.path}` });
    }
  }
  yield reviewed.add(emitTopLevelRecover(first, templates));
  yield reviewed.add(emitSetUp(first, templates));
  yield* emitTriage(first, templates).map(reviewed.add);
  yield* emitManual(first, templates);
  const scope =
    first.recovery.chosen === 'each' ? 'every recovery host' : `${first.recovery.host} alone`;
  yield* reviewed.files(`cluster ${first.cluster.name}, for ${scope}`, first, templates);
}

function* emitPlanFiles(
  plan: Plan,
  inventory: string | null,
  templates: Templates,
): Generator<EmittedFile> {
  yield { path: 'plan.json', mode: 0o644, text: serializePlan(plan) };
  if (inventory !== null) yield inventoryFile(inventory);
  const emitScript = createScriptEmitter(plan, templates);
  const summaries = new Map<string, ScriptSummary>();
  const reviewed = createReviewEmitter();
  for (const script of plan.scripts) {
    const file = reviewed.add(emitScript(script));
    summaries.set(script.path, summarizeScript(file.text));
    yield file;
  }
  yield reviewed.add(emitRecover(plan, templates));
  yield reviewed.add(emitSetUp(plan, templates));
  yield* emitTriage(plan, templates).map(reviewed.add);
  yield* emitManual(plan, templates);
  const runbook = buildRunbookView(plan, summaries);
  yield { path: 'RUNBOOK.md', mode: 0o644, text: emitRunbook(runbook, templates) };
  yield { path: 'RUNBOOK.html', mode: 0o644, text: emitRunbookHtml(runbook, templates) };
  const title = `recovery of cluster ${plan.cluster.name} on ${plan.recovery.host}`;
  yield* reviewed.files(title, plan, templates);
}

export function serializePlan(plan: Plan): string {
  return `${JSON.stringify(plan, null, 2)}\n`;
}

// Line endings are normalized so that the bundle does not depend on the user's editor.
function inventoryFile(text: string): EmittedFile {
  const lines = text.replaceAll('\r\n', '\n');
  return { path: 'inventory.json', mode: 0o644, text: lines.endsWith('\n') ? lines : `${lines}\n` };
}

/** Caches the last hash, because a pre-incident bundle lists each file in two manifests. */
const hashText = memoizeLast(sha256);

function* withManifest(files: Files, tools: readonly ManifestEntry[]): Generator<EmittedFile> {
  const sums: ManifestEntry[] = [...tools];
  for (const file of files) {
    sums.push({ path: file.path, sha256: hashText(file.text) });
    yield file;
  }
  yield { path: manifestName, mode: 0o644, text: formatManifest(sums) };
}

export interface ManifestEntry {
  readonly path: string;
  readonly sha256: string;
}

function formatManifest(sums: readonly ManifestEntry[]): string {
  const sorted = [...sums].sort((a, b) => (a.path < b.path ? -1 : 1));
  return sorted.map(({ path, sha256 }) => `${sha256}  ${path}\n`).join('');
}

/** Parses a manifest. Returns null if it is malformed or a path escapes the bundle. */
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

/** Detects a text-mode copy, which would otherwise be reported as a mismatch in every file. */
export function checkLineEndings(name: string, manifest: string): Diagnostic | null {
  if (!manifest.includes('\r\n')) return null;
  return createDiagnostic('BUN045', name, {
    what: `${manifestName} in ${name} has Windows line endings`,
    why: 'The bundle was copied as text, which changes every file.',
    remedy: 'Copy it again in binary mode, or use an archive from "plan pack".',
  });
}
