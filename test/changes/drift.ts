// Compares what scripts have done with what they list, and remembers which declarations a test has matched.

import { appendFileSync, mkdirSync, readFileSync } from 'node:fs';
import { declarationPattern } from '../../compiler/emit/changes/collect.ts';
import { readChangeList } from '../../compiler/emit/changes/list.ts';
import { type Argv, createMatcher, describeCall, getScriptName, needsListing } from './match.ts';

const cache = new URL('../../.cache/', import.meta.url);
const matchedFile = new URL('matched-changes', cache);

/** Returns a message for each call that neither the script lists, nor one that it has `started`. */
export function findUndeclaredChanges(
  script: string,
  calls: readonly Argv[],
  started?: string,
): readonly string[] {
  const own = selectUndeclared(script, calls);
  return (started === undefined ? own : selectUndeclared(started, own)).map(
    (argv) => `${getScriptName(script)} does not list:  # Change: ${describeCall(argv)}`,
  );
}

/** Scripts of earlier releases have no list. */
function selectUndeclared(script: string, calls: readonly Argv[]): readonly Argv[] {
  const changes = readChangeList(script);
  if (changes === undefined) return [];
  const match = createMatcher(changes);
  const declarations = listDeclarations(script);
  const matched = new Set(calls.flatMap(match).map(({ line }) => `${declarations.get(line)}\n`));
  mkdirSync(cache, { recursive: true });
  appendFileSync(matchedFile, [...matched].join(''));

  return calls.filter((argv) => needsListing(argv) && match(argv).length === 0);
}

/** The declarations of these scripts that no test has matched since .cache/matched-changes was removed. */
export function findUnmatchedDeclarations(scripts: readonly string[]): readonly string[] {
  const matched = new Set(readFileSync(matchedFile, 'utf8').split('\n'));
  const declared = new Set(scripts.flatMap((script) => [...listDeclarations(script).values()]));
  // SQL runs against a real Postgres, outside the fake world. test/conventions ties its declarations to their files.
  return [...declared].filter(
    (declaration) => !matched.has(declaration) && !declaration.includes(': psql '),
  );
}

/** `FUNCTION: COMMAND` by line, as written. That is the same in every script. */
function listDeclarations(script: string): ReadonlyMap<number, string> {
  const lines = script.split('\n');
  const isDefinition = (line: string) => /^\w+\(\) /u.test(line);
  return new Map(
    lines.flatMap((line, index) => {
      const [, , command] = declarationPattern.exec(line.replace(/^ *# /u, '')) ?? [];
      if (command === undefined) return [];
      const definition = line.startsWith('#')
        ? lines.slice(index).find(isDefinition)
        : lines.slice(0, index).findLast(isDefinition);
      return [[index + 1, `${definition?.split('(')[0]}: ${command}`]];
    }),
  );
}
