// How the scripts use other programs. SQL and longer jq programs have files of their own, with a name and a comment.

import { readdirSync, readFileSync } from 'node:fs';
import { expect, test } from 'vitest';
import { flatten, parseOutline } from '../../compiler/bash/syntax.ts';
import { readLibraryFiles } from './library.ts';

const templates = new URL('../../templates/', import.meta.url);

/** The first line of each SQL statement, and of each jq program of four lines or more. */
function findEmbeddedPrograms(bash: string): readonly string[] {
  const code = bash.replace(/^\s*#.*$/gmu, '');
  const sql =
    code.match(/\b(?:SELECT|INSERT INTO|DELETE FROM|ALTER [A-Z]+|UPDATE \S+ SET)\s.*/gu) ?? [];
  const definitions = code.match(/\bdef \w+[:(].*(?=(?:\n[^'\n]*){3})/gu) ?? [];
  // A function may pass its argument on to jq, so every long quoted text counts, unless it is for another language.
  const quoted = flatten(parseOutline(bash))
    .flatMap((node) =>
      node.kind === 'command' && !/^(?:awk|sed)$/u.test(node.words[0]?.text ?? '')
        ? [...node.words, ...node.assignments].map(({ text }) => text)
        : [],
    )
    .filter((text) => /^(?:\w+\+?=)?'/u.test(text) && text.split('\n').length >= 4);
  return [...sql, ...definitions, ...quoted].map((text) => text.split('\n', 1).join());
}

test('no bash file of the library holds SQL, or a jq program of four lines or more', () => {
  const files = readLibraryFiles('.sh');
  expect(files.length).toBeGreaterThan(50);
  expect(
    files.flatMap(({ path, text }) => findEmbeddedPrograms(text).map((line) => `${path}: ${line}`)),
  ).toEqual([]);
});

test.each([
  ["psql -c 'SELECT 1'", 1],
  ["jq '.a\n| .b\n| .c\n| .d'", 1],
  ["local program='.a\n| .b\n| .c\n| .d'", 1],
  ["jq '.a\n| .b\n| .c'", 0],
  ["awk '{\na\nb\n}'", 0],
  ['# Change: psql SELECT f()\n:', 0],
])('%j holds %i such programs', (bash, want) => {
  expect(findEmbeddedPrograms(bash)).toHaveLength(want);
});

const sources = readdirSync(templates, { recursive: true, encoding: 'utf8' })
  .filter((path) => /\.sh(\.hbs)?$/u.test(path))
  .map((path) => ({
    path,
    code: readFileSync(new URL(path, templates), 'utf8').replace(/(^|\s)# .*$/gmu, ''),
  }));

const findUses = (pattern: RegExp) =>
  sources.flatMap(({ path, code }) => (code.match(pattern) ?? []).map((use) => `${path}: ${use}`));

test('only with_timeout starts timeout', () => {
  expect(findUses(/(?<![\w-])timeout ["\d$-]/gu)).toEqual(['functions/01-base/time.sh: timeout -']);
});

test('no script calls df, stat or sync in a way that waits for every mounted share', () => {
  expect(findUses(/(?<!-)\bdf -|\bstat -(?!f)|\bsync (?:-- |["$])/gu)).toEqual([]);
});

test('a path is quoted wherever a message puts it into a command', () => {
  const command = /\b(?:bash|cd|rm(?: -\w+)?|tar -\w+|-C|-T|--from|--compose-file) /u;
  const path = /\$\{(?:DATA_DIR|PWD|SELF|STACK_PATH|BACKUP_FILE|archive|file|path)\}/u;
  expect(findUses(new RegExp(command.source + path.source, 'gu'))).toEqual([]);
});
