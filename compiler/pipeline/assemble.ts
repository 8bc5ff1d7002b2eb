// Generates a bundle's files one at a time, ending with SHA256SUMS.

import { formatManifest, lockName, type ManifestEntry, manifestName } from '../bundle/manifest.ts';
import { emitExecutables } from '../emit/executables.ts';
import { emitManual } from '../emit/manual.ts';
import { summarizeScript } from '../emit/parts.ts';
import { emitRunbookHtml } from '../emit/runbook/html.ts';
import {
  buildRunbookView,
  emitReadme,
  emitRunbook,
  type RunbookEntry,
} from '../emit/runbook/runbook.ts';
import type { EmittedFile } from '../emit/scripts/script.ts';
import type { Templates } from '../emit/templates.ts';
import { sha256 } from '../io/sha256.ts';
import type { Plan } from '../plan/ir.ts';
import { emitReviewDocuments } from '../review/documents.ts';
import { formatLock } from '../review/lock.ts';
import { createReadingList, type ReadingList } from '../review/reading-list.ts';
import { type ToolFile, toolPath } from '../tools/tool.ts';

/**
 * Yields the text files of a bundle. The argument `inventory` is null if only plan.json is available. Bundled tools
 * such as etcd are listed in SHA256SUMS, but the caller has to add their binaries.
 */
export function* emitBundle(
  plan: Plan,
  inventory: string | null,
  templates: Templates,
): Generator<EmittedFile> {
  const sums: ManifestEntry[] = (plan.tools ?? []).map((tool) => ({
    path: toolPath(tool),
    sha256: tool.sha256,
  }));
  const reading = createReadingList();
  for (const file of emitTextFiles(plan, inventory, templates, reading)) {
    sums.push({ path: file.path, sha256: sha256(file.text) });
    yield file;
  }
  const lock = formatLock(plan, reading.kinds(), sums, templates);
  yield createTextFile(lockName, lock);
  yield createTextFile(
    manifestName,
    formatManifest([...sums, { path: lockName, sha256: sha256(lock) }]),
  );
}

/** Yields each text file of a bundle except SHA256SUMS: plan.json, the inventory, the scripts and the documents. */
function* emitTextFiles(
  plan: Plan,
  inventory: string | null,
  templates: Templates,
  reading: ReadingList,
): Generator<EmittedFile> {
  yield createTextFile('plan.json', serializePlan(plan));
  // Line endings are normalized, so that the bundle does not depend on the user's editor.
  if (inventory !== null)
    yield createTextFile(
      'inventory.json',
      inventory.replaceAll('\r\n', '\n').replace(/\n?$/u, '\n'),
    );
  const summaries = new Map<string, RunbookEntry>();
  for (const file of emitExecutables(plan, templates)) {
    if (file.path.endsWith('.sh')) reading.add(file.path, file.text);
    summaries.set(file.path, {
      title: summarizeScript(file.text).title,
      irreversible: file.irreversible,
    });
    yield file;
  }
  yield* emitManual(plan, templates);
  const runbook = buildRunbookView(plan, summaries);
  yield createTextFile('README.md', emitReadme(plan, templates));
  yield createTextFile('RUNBOOK.md', emitRunbook(runbook, templates));
  yield createTextFile('RUNBOOK.html', emitRunbookHtml(runbook, templates));
  yield* emitReviewDocuments(plan, reading.kinds(), templates);
}

/** Yields the binaries of the bundled tools, followed by the bundle's other files. */
export function* addToolFiles(
  files: Iterable<EmittedFile>,
  tools: Iterable<ToolFile>,
): Generator<EmittedFile | ToolFile> {
  yield* tools;
  yield* files;
}

export function serializePlan(plan: Plan): string {
  return `${JSON.stringify(plan, null, 2)}\n`;
}

function createTextFile(path: string, text: string): EmittedFile {
  return { path, mode: 0o644, text };
}
