// There is one way to the SQL that writes an application's rows, and it checks the approvals itself.
// So the tests of approvals and copies in test/databases/rows cover every script.
// @module-tag slow

import { expect, test } from 'vitest';
import { parseFunctions } from '../../compiler/bash/functions.ts';
import { everyScript } from '../tools/every-script.ts';

const writers = everyScript.filter(({ text }) => /\bsql_(write_rows|change_nodes)\b/iu.test(text));

test('only the repair script can write rows, and only to apply a plan or to undo one', () => {
  expect(writers.length).toBeGreaterThan(0);
  for (const { path, text } of writers) {
    const functions = parseFunctions(text);
    const listCallers = (callee: string) =>
      functions.flatMap(({ name, words }) => (name !== callee && words.has(callee) ? name : []));
    expect(path).toMatch(/\/repair\.sh$/u);
    expect(listCallers('SQL_WRITE_ROWS')).toEqual(['change_nodes']);
    expect(listCallers('sql_change_nodes')).toEqual(['change_nodes']);
    expect(listCallers('SQL_FIND_UNAPPROVED')).toEqual(['plan_row_repair', 'change_nodes']);
    expect(listCallers('change_nodes')).toEqual(['apply_plan', 'undo_repair']);
    expect(listCallers('apply_plan')).toEqual(['repair_database']);
  }
});

test('no script supplies an approval of its own', () => {
  const approving = everyScript.filter(({ text }) =>
    /OPTIONS\['?--(approve|source-of-truth)'?\]\+?=|(set_option|record_answer) --(approve|source-of-truth)/u.test(
      text,
    ),
  );
  expect(approving.map(({ path }) => path)).toEqual([]);
});
