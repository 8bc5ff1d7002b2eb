// SQL that writes is in the lists of changes, whether or not a test runs it.

import { expect, test } from 'vitest';
import { parseFunctions } from '../../compiler/bash/functions.ts';
import { declarationPattern } from '../../compiler/emit/changes/collect.ts';
import { loadTemplates } from '../../compiler/emit/templates.ts';
import { isDeclaredSql, isWritingSql } from '../changes/sql.ts';
import { readLibraryFiles } from './library.ts';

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
    const { library, scripts } = loadTemplates();
    const functions = parseFunctions(library[orchestrator]);
    const writing = functions.filter(
      ({ name, text }) => name.startsWith('sql_') && /^# Writes: /mu.test(text),
    );
    const undeclared = writing.flatMap((sql) => {
      const isDeclaration = (line: string) =>
        isDeclaredSql(declarationPattern.exec(line.replace(/^ *# /u, ''))?.[2] ?? '', sql.text);
      const callers = [
        ...functions.filter((each) => each !== sql && each.words.has(sql.name)),
        ...Object.entries(scripts).flatMap(([name, text]) =>
          text.includes(sql.name) ? { name, text } : [],
        ),
      ];
      return callers.flatMap(({ name, text }) =>
        text.split('\n').some(isDeclaration) ? [] : `${name}: ${sql.name}`,
      );
    });
    expect(writing.length).toBeGreaterThan(0);
    expect(undeclared).toEqual([]);
  },
);
