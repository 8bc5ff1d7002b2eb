// Cases for the programs that decide without I/O. Each is a file that says `why` it exists, and how it differs from the
// folder's `usual.json`. The result is in the text file beside it.

import { readdirSync, readFileSync } from 'node:fs';
import { $ } from 'zx';

const library = 'templates/functions';
const modules = [...readdirSync(library), '05-state/earlier'].flatMap((subject) => [
  '-L',
  `${library}/${subject}`,
]);

export const runJq = (program: string, input: string, ...options: readonly string[]) =>
  $({ input })`jq -r ${modules} ${options} -f ${library}/${program}.jq`.text();

const isObject = (value: unknown): value is Record<string, unknown> =>
  typeof value === 'object' && value !== null && !Array.isArray(value);

function merge(usual: unknown, changes: unknown): unknown {
  if (!isObject(usual) || !isObject(changes)) return changes;
  const changed = Object.entries(changes).map(([key, value]) => [key, merge(usual[key], value)]);
  return { ...usual, ...Object.fromEntries(changed) };
}

export function readCases<T>(folder: string) {
  const read = (name: string) =>
    JSON.parse(readFileSync(`test/databases/${folder}/${name}`, 'utf8'));
  return readdirSync(`test/databases/${folder}`)
    .filter((name) => name.endsWith('.json'))
    .map((name) => {
      const { why: _, ...facts } = merge(read('usual.json'), read(name)) as { why: string };
      const why: string = read(name).why;
      return { name: `${folder}/${name.replace('.json', '')}`, why, facts: facts as T };
    });
}
