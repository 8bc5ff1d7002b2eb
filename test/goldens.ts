// Regenerates the examples and reference pages in generated/, overwriting them. --check reports
// stale files instead, and --bundles DIR writes complete bundles for tests.

import {
  chmodSync,
  existsSync,
  mkdirSync,
  readdirSync,
  readFileSync,
  rmSync,
  writeFileSync,
} from 'node:fs';
import { dirname, join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { toJSONSchema } from 'zod';
import { compareBundle } from '../compiler/bundle/compare.ts';
import { buildCommandModel } from '../compiler/cli/command-model.ts';
import { renderManPage } from '../compiler/cli/manual.ts';
import { createProgram } from '../compiler/cli/program.ts';
import type { Diagnostic } from '../compiler/diagnostics/diagnostic.ts';
import { formatDiagnostics } from '../compiler/diagnostics/format.ts';
import { getTextBeforeSharedFunctions } from '../compiler/emit/parts.ts';
import type { EmittedFile } from '../compiler/emit/scripts/script.ts';
import { loadTemplates } from '../compiler/emit/templates.ts';
import { parseInventory } from '../compiler/inventory/parse.ts';
import { inventorySchema } from '../compiler/inventory/schema.ts';
import { emitBundle } from '../compiler/pipeline/assemble.ts';
import { buildPlan } from '../compiler/plan/build.ts';
import { restorePlanSchema } from '../compiler/plan/restore-plan.ts';
import { selectExampleScripts } from '../compiler/review/summary.ts';
import { memoize } from '../compiler/text/memoize.ts';
import { renderInventoryReference } from './tools/inventory-reference.ts';

export const generated = fileURLToPath(new URL('../generated/', import.meta.url));

export function examples(): readonly string[] {
  return readdirSync(generated, { withFileTypes: true })
    .filter((entry) => entry.isDirectory())
    .map((entry) => entry.name)
    .sort();
}

/** The example that can be read as a whole. */
const readable = 'three-servers-two-lost';

/** What every example keeps. */
const keptDocuments = /^(?:inventory\.json|plan\.json|RUNBOOK\.md)$/u;

/** The usual recovery, and monitoring. The checksums stand in for the files that are left out. */
const keptInReadable =
  /^(?:check\.sh|host-1\/[1-48]-.*\.sh|host-2\/6-reattach\.sh|recover\.sh|SHA256SUMS|before\/(?:alerts\.yml|watch\.sh))$/u;

/** What else an example keeps. The README compiles the second. */
const keptIn: Readonly<Record<string, RegExp>> = {
  [readable]: keptInReadable,
  'before-the-incident': /^(?:(?:README|REVIEW|AUDIT)\.md|bundle\.lock|SHA256SUMS)$/u,
};

/**
 * Each example keeps its documents, and the main section (as NAME.excerpt) of each kind of script
 * that no earlier example shows for its orchestrator.
 */
export async function committedOf(example: string): Promise<readonly EmittedFile[]> {
  const excerpted = chooseExcerpts(example);
  const isKept = (path: string) => keptDocuments.test(path) || keptIn[example]?.test(path) === true;
  return (await bundleOf(example)).flatMap((file) => {
    if (isKept(file.path)) return [file];
    return excerpted.has(file.path) ? [excerptScript(file)] : [];
  });
}

/** Returns the paths of the scripts in an example that are the first of their kind. */
function chooseExcerpts(example: string): ReadonlySet<string> {
  const firsts = new Map<string, { readonly example: string; readonly path: string }>();
  for (const name of [readable, ...examples()]) {
    const { plan } = readExample(name);
    if (plan.quorum.verdict !== 'lost') continue;
    for (const { role, path } of selectExampleScripts(plan)) {
      const kind = `${plan.cluster.orchestrator} ${role}`;
      if (!firsts.has(kind)) firsts.set(kind, { example: name, path });
    }
  }
  return new Set(
    [...firsts.values()].flatMap((each) => (each.example === example ? each.path : [])),
  );
}

/** Cuts a script off before its shared functions. */
function excerptScript({ path, text }: EmittedFile): EmittedFile {
  const excerpt = getTextBeforeSharedFunctions(text).trimEnd();
  return { path: path.replace(/\.sh$/u, '.excerpt'), mode: 0o644, text: `${excerpt}\n` };
}

/** Throws if the example's inventory is invalid. */
function readExample(example: string) {
  const text = readFileSync(join(generated, example, 'inventory.json'), 'utf8');
  const parsed = parseInventory(text, `generated/${example}/inventory.json`);
  if (!parsed.ok) throw new Error(formatDiagnostics(parsed.diagnostics, { colour: false }));
  return { text, plan: buildPlan(parsed.inventory) };
}

/** Compiles an example in memory, once. */
export const bundleOf = memoize(async (example): Promise<readonly EmittedFile[]> => {
  const { text, plan } = readExample(example);
  return [...emitBundle(plan, text, loadTemplates())];
});

/** What is stale, missing or left over in an example's folder. */
export async function stale(example: string): Promise<readonly Diagnostic[]> {
  return compareBundle(join(generated, example), await committedOf(example));
}

function replace(folder: string, files: readonly EmittedFile[]): void {
  rmSync(folder, { recursive: true, force: true });
  for (const file of files) {
    const path = join(folder, file.path);
    mkdirSync(dirname(path), { recursive: true });
    writeFileSync(path, file.text);
    chmodSync(path, file.mode);
  }
}

export async function writeBundles(directory: string): Promise<void> {
  for (const example of examples()) replace(join(directory, example), await bundleOf(example));
}

/** The generated reference files, by their path from generated/. */
const documents: Readonly<Record<string, () => string>> = {
  '../templates/manual/inventory.md': renderInventoryReference,
  'inventory.schema.json': () => `${JSON.stringify(inventorySchema(), null, 2)}\n`,
  'restore-plan.schema.json': () => `${JSON.stringify(toJSONSchema(restorePlanSchema), null, 2)}\n`,
  // Committed so that a package can be made without the dependencies.
  'plan.1': () => renderManPage(buildCommandModel(createProgram())),
};

function staleDocuments(): readonly string[] {
  return Object.entries(documents).flatMap(([name, text]) => {
    const path = join(generated, name);
    return existsSync(path) && readFileSync(path, 'utf8') === text() ? [] : [path];
  });
}

if (import.meta.main) {
  const [option, directory] = process.argv.slice(2);
  if (option === '--bundles' && directory !== undefined) {
    await writeBundles(directory);
  } else if (option === '--check') {
    const found = (await Promise.all(examples().map(stale))).flat();
    const documents = staleDocuments();
    process.stdout.write(formatDiagnostics(found, { colour: false }));
    for (const path of documents) process.stdout.write(`${path} is stale\n`);
    if (found.length + documents.length > 0) {
      process.stdout.write('run: npm run accept, and review the difference\n');
      process.exitCode = 1;
    }
  } else {
    // The documents come first, because one of them is a page of the manual, which every bundle contains.
    for (const [name, text] of Object.entries(documents)) {
      writeFileSync(join(generated, name), text());
    }
    for (const example of examples()) {
      replace(join(generated, example), await committedOf(example));
    }
  }
}
