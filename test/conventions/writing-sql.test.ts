// SQL that writes is in the lists of changes, whether or not a test runs it.

import { expect, test } from 'vitest';
import { type BashFunction, parseFunctions } from '../../compiler/bash/functions.ts';
import { declarationPattern } from '../../compiler/emit/changes/collect.ts';
import { loadTemplates } from '../../compiler/emit/templates.ts';
import { isDeclaredSql, isWritingSql, listWrites, selectUndeclaredWrites } from '../changes/sql.ts';
import { readLibraryFiles } from './library.ts';

const { library, scripts } = loadTemplates();

function findCallers(sql: BashFunction, functions: readonly BashFunction[]) {
  return [
    ...functions.filter((each) => each !== sql && each.words.has(sql.name)),
    ...Object.entries(scripts).flatMap(([name, text]) =>
      text.includes(sql.name) ? { name, text } : [],
    ),
  ];
}

test('an SQL file that writes says so in its comment', () => {
  const writing = readLibraryFiles('.sql').filter(({ text }) => isWritingSql(text));
  expect(writing.length).toBeGreaterThan(0);
  expect(
    writing.filter(({ text }) => !/^-- Writes: /mu.test(text)).map(({ path }) => path),
  ).toEqual([]);
});

// The compiler lists every declaration that a script reaches, so this holds for every script.
test.each(['swarm', 'systemd'] as const)(
  'a %s function that uses writing SQL declares it',
  (orchestrator) => {
    const functions = parseFunctions(library[orchestrator]);
    const writing = functions.filter(
      ({ name, text }) => /^sql_/iu.test(name) && /^# Writes: /mu.test(text),
    );
    const undeclared = writing.flatMap((sql) => {
      const isDeclaration = (line: string) =>
        isDeclaredSql(declarationPattern.exec(line.replace(/^ *# /u, ''))?.[2] ?? '', sql.text);
      return findCallers(sql, functions).flatMap(({ name, text }) =>
        text.split('\n').some(isDeclaration) ? [] : `${name}: ${sql.name}`,
      );
    });
    expect(writing.length).toBeGreaterThan(0);
    expect(undeclared).toEqual([]);
  },
);

/** These only return or raise the text of a statement. */
const onlyQuoted: Readonly<Record<string, readonly string[]>> = {
  sql_connect_nodes: ['spock.sub_enable'],
  SQL_DESCRIBE_INSTANCE: ['ALTER', 'ALTER SYSTEM', 'GRANT', 'REVOKE'],
  SQL_FIND_REBUILD_BLOCKERS: ['ALTER ROLE'],
};

test.each(['swarm', 'systemd'] as const)(
  'a %s function declares every write of the SQL that it uses',
  (orchestrator) => {
    const functions = parseFunctions(library[orchestrator]);
    const undeclared = functions
      .filter(({ name }) => /^sql_/iu.test(name))
      .flatMap((sql) => {
        const writes = listWrites(sql.text.replace(/^#.*/gmu, '')).filter(
          (write) => !onlyQuoted[sql.name]?.includes(write),
        );
        return findCallers(sql, functions).flatMap(({ name, text }) => {
          const commands = text
            .split('\n')
            .flatMap((line) => declarationPattern.exec(line.replace(/^ *# /u, ''))?.[2] ?? []);
          return selectUndeclaredWrites(writes, commands).map(
            (write) => `${name}: ${sql.name}: ${write}`,
          );
        });
      });
    expect(undeclared).toEqual([]);
  },
);

test.each([
  ['SELECT pg_sleep(1), pg_unheard_of() -- no DROP TABLE t', ['pg_unheard_of']],
  ["EXECUTE format('ALTER TABLE %s DISABLE TRIGGER %I', a, b)", ['ALTER TABLE']],
  ['UPDATE spock.node SET a = 1; LOCK t', ['UPDATE spock.node', 'LOCK']],
  ["CREATE TEMP TABLE disk (a text); COPY disk FROM PROGRAM 'df'", ['COPY PROGRAM']],
  ["SELECT 'DELETE' FROM t FOR UPDATE OF t", []],
])('%s writes %j', (sql, writes) => {
  expect(listWrites(sql)).toEqual(writes);
});

test('a declaration covers only the writes that it names', () => {
  const commands = ['psql ...', 'psql SELECT pg_{copy,drop}_a(...)', 'psql CREATE SCHEMA plan_b'];
  const writes = ['pg_drop_a', 'pg_drop', 'CREATE SCHEMA plan_b', 'CREATE SCHEMA plan_c'];
  expect(selectUndeclaredWrites(writes, commands)).toEqual(['pg_drop', 'CREATE SCHEMA plan_c']);
});
