// A function can be understood from its arguments, and a predicate only answers.

import { expect, test } from 'vitest';
import { parseFunctions } from '../../compiler/bash/functions.ts';
import { everyScript } from '../tools/every-script.ts';
import { findAssignedGlobals, findBorrowedVariables, findStarters } from './functions.ts';

/** Each distinct function, with those of a script that has it. */
const functions = [
  ...new Map(
    everyScript
      .map(({ text }) => parseFunctions(text))
      .flatMap((all) => all.map((one) => [one.text, { one, all }] as const)),
  ).values(),
];

test("no caller's variable is a parameter", () => {
  expect(
    functions.flatMap(({ one }) =>
      findBorrowedVariables(one).map((name) => `${one.name}: ${name}`),
    ),
  ).toEqual([]);
});

test('no predicate assigns a global, or starts anything', () => {
  const predicates = functions.filter(({ one }) =>
    /^(is|are|has|can|may|must|needs)_/u.test(one.name),
  );
  expect(predicates.length).toBeGreaterThan(100);
  expect(
    predicates.flatMap(({ one, all }) =>
      [...findAssignedGlobals(one, all), ...findStarters(one, all)].map(
        (name) => `${one.name}: ${name}`,
      ),
    ),
  ).toEqual([]);
});

test('both rules see through a call', () => {
  const all = parseFunctions(
    `is_a() { local x; x=$(c); b; }\nb() { B="\${x}"; run; }\nc() { C=1; }\nrun() { :; }`,
  );
  expect(all.flatMap(findBorrowedVariables)).toEqual(['x']);
  expect(
    all.map((one) => [...findAssignedGlobals(one, all), ...findStarters(one, all)])[0],
  ).toEqual(['B', 'run']);
});

// The start guard is installed without the library, and a probe of triage has to be abandoned when it hangs.
test('only query_each_in_parallel and start_job run things side by side, apart from single background processes', () => {
  const forking = functions.filter(({ one }) => / &(?: #.*| done.*| fi)?$/mu.test(one.text));
  expect([...new Set(forking.map(({ one }) => one.name))].sort()).toMatchInlineSnapshot(`
    [
      "check_backup_file",
      "check_start",
      "check_stopped_etcd_on_copy",
      "create_backup",
      "encrypt_backup",
      "extract_snapshot",
      "open_session",
      "repeat_backup",
      "run_child_script",
      "run_isolated",
      "start_counting_managers",
      "start_heartbeat",
      "start_job",
      "start_probe",
      "start_saving_node_metadata",
      "start_temporary_etcd",
      "with_timeout",
      "write_manifest",
    ]
  `);
});
