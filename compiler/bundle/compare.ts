// A bundle as it is in a directory -> how it differs from the files that are compiled now, to the byte.

import { readFileSync } from 'node:fs';
import { basename, join, resolve } from 'node:path';
import { createDiagnosticFactory, type Diagnostic } from '../diagnostics/diagnostic.ts';
import { toCanonicalJson } from '../plan/digest.ts';
import { type Contents, checkLineEndings, getFileBytes, manifestName } from './bundle.ts';
import { modeAdvice, modeFaults } from './modes.ts';
import { entries, isDirectory, isFile, modeOf } from './tree.ts';

/** Gets each file that differs: what is there, and what is compiled; null if there is none. */
export type OnDifference = (path: string, found: Buffer | null, expected: Buffer | null) => void;

/** How a directory differs from the files: missing, changed, extra or with another mode. */
export function compareBundle(
  target: string,
  files: Contents,
  onDifference: OnDifference = () => {},
): readonly Diagnostic[] {
  const place = resolve(target);
  if (!isDirectory(place)) {
    return [problem('BUN017', target, `${target} ${isFile(place) ? 'is a file' : 'is not there'}`)];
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
    if (found !== null) modes.set(file.path, modeOf(path));
    if (found?.equals(wanted)) continue;
    onDifference(file.path, found, wanted);
    layout &&= found !== null && isOnlyLayout(file.path, wanted.toString(), found);
    differences.push(
      found === null
        ? problem('BUN010', target, `${file.path} is missing`)
        : problem('BUN011', target, `${file.path} differs`),
    );
  }
  const wrongModes = modeFaults(modes);
  const extra = entries(place).filter((path) => !expected.has(path));
  for (const path of extra) {
    onDifference(path, isFile(join(place, path)) ? readFileSync(join(place, path)) : null, null);
  }
  if (layout && extra.length + wrongModes.length === 0 && differences.length > 0) {
    return [problem('BUN018', target, 'only the layout of the inventory differs')];
  }
  return [
    ...differences,
    ...extra.map((path) => problem('BUN012', target, `${path} is not part of the bundle`)),
    ...wrongModes.map((fault) => problem('BUN013', target, fault)),
  ];
}

/** Whether a file that differs is an inventory with the same values, or states the sum of one. */
function isOnlyLayout(path: string, text: string, found: Buffer): boolean {
  if (basename(path) === manifestName) {
    const others = (sums: string) =>
      sums.split('\n').filter((line) => !/(?:\/|\s)(?:inventory\.json|SHA256SUMS)$/u.test(line));
    return others(text).join('\n') === others(found.toString()).join('\n');
  }
  if (basename(path) !== 'inventory.json') return false;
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
  BUN017: ['There is no bundle to compare with.', 'Give the directory that "--out" was given.'],
  BUN018: [
    'The values are the same, and so are all scripts. The copy in the bundle has other spaces or another order of keys.',
    'Compile again if the copy should look the same, too.',
  ],
});
