// Compares a bundle on disk, byte for byte, with freshly compiled files.

import { readFileSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { createDiagnosticFactory, type Diagnostic } from '../diagnostics/diagnostic.ts';
import { toCanonicalJson } from '../plan/digest.ts';
import {
  type Contents,
  checkLineEndings,
  getFileBytes,
  lockName,
  manifestName,
} from './manifest.ts';
import { findModeProblems, modeAdvice } from './modes.ts';
import { getFileMode, isDirectory, isFile, listEntries } from './tree.ts';

/** A callback for each file that differs. `found` is null for a missing file, and `expected` for an extra file. */
export type OnDifference = (path: string, found: Buffer | null, expected: Buffer | null) => void;

/** Compares the bundle at `target` with `files`. Reports missing, modified and extra files, and wrong file modes. */
export function compareBundle(
  target: string,
  files: Contents,
  onDifference: OnDifference = () => {},
): readonly Diagnostic[] {
  const place = resolve(target);
  if (!isDirectory(place)) {
    return [
      problem('BUN017', target, `${target} ${isFile(place) ? 'is a file' : 'does not exist'}`),
    ];
  }
  const sums = join(place, manifestName);
  const asText = checkLineEndings(target, isFile(sums) ? readFileSync(sums, 'utf8') : '');
  if (asText !== null) return [asText];
  const expected = new Set<string>();
  const differences: Diagnostic[] = [];
  const modes = new Map<string, number>();
  let layout = true;
  for (const file of files) {
    expected.add(file.path);
    const path = join(place, file.path);
    const found = isFile(path) ? readFileSync(path) : null;
    const wanted = getFileBytes(file);
    if (found !== null) modes.set(file.path, getFileMode(path));
    if (found?.equals(wanted)) continue;
    onDifference(file.path, found, wanted);
    layout &&= found !== null && differsOnlyInFormatting(file.path, wanted.toString(), found);
    differences.push(
      found === null
        ? problem('BUN010', target, `${file.path} is missing`)
        : problem('BUN011', target, `${file.path} differs`),
    );
  }
  const wrongModes = findModeProblems(modes);
  const extra = listEntries(place).filter((path) => !expected.has(path));
  for (const path of extra) {
    onDifference(path, isFile(join(place, path)) ? readFileSync(join(place, path)) : null, null);
  }
  if (layout && extra.length + wrongModes.length === 0 && differences.length > 0) {
    return [problem('BUN018', target, "only the inventory's formatting differs")];
  }
  return [
    ...differences,
    ...extra.map((path) => problem('BUN012', target, `${path} is not part of the bundle`)),
    ...wrongModes.map((fault) => problem('BUN013', target, fault)),
  ];
}

/**
 * Whether a file of the bundle differs only because the inventory has been reformatted. Reformatting changes the
 * bundle's copy of inventory.json, and with it the checksums in SHA256SUMS and bundle.lock.
 */
function differsOnlyInFormatting(path: string, text: string, found: Buffer): boolean {
  if (path === manifestName || path === lockName) {
    const others = (sums: string) =>
      sums.replace(/^.* (?:inventory\.json|bundle\.lock)$|^files sha256:.*/gmu, '');
    return others(text) === others(found.toString());
  }
  if (path !== 'inventory.json') return false;
  try {
    return toCanonicalJson(JSON.parse(found.toString())) === toCanonicalJson(JSON.parse(text));
  } catch {
    return false;
  }
}

const problem = createDiagnosticFactory({
  BUN010: ['The bundle is incomplete.', 'Compile to a new directory and compare.'],
  BUN011: [
    'The reviewed file is not what this inventory and this compiler produce.',
    'Compile to a new directory, compare, and review the difference.',
  ],
  BUN012: [
    'A leftover script could be run by mistake.',
    'Remove it, or compile to a new directory.',
  ],
  BUN013: modeAdvice,
  BUN017: [
    'There is no bundle to compare with.',
    'Specify the directory that was passed to --out.',
  ],
  BUN018: [
    'All values and scripts are identical. The copy in the bundle differs in whitespace or key order.',
    'Recompile to update the copy.',
  ],
});
