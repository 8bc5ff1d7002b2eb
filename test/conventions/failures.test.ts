// "Could not tell" is a failed status, and never becomes "no". See templates/functions/01-base/README.md.
// @module-tag slow

import { expect, test } from 'vitest';
import { type BashFunction, parseFunctions } from '../../compiler/bash/functions.ts';
import { everyScript } from '../tools/every-script.ts';
import {
  findAmbiguousAssignments,
  findFailuresAsAnswers,
  findJqConditions,
  findMaskedSubstitutions,
  findNeedlessGuards,
  findUncheckedCommands,
  type Lapse,
} from './failures.ts';

/** Parses one script of each kind whose path is selected. */
function parseScripts(isSelected: (path: string) => boolean) {
  const texts = everyScript
    .filter(({ path }) => isSelected(path))
    .map(
      ({ orchestrator, path, text }) =>
        [orchestrator + path.replace(/h-\d|\d\d-/gu, ''), text] as const,
    );
  return [...new Map(texts).values()].map(parseFunctions);
}

/** The scripts of a recovery, and those for backups. The others only report, set up a host, or start these. */
const scripts = parseScripts((path) => !/watch|triage|review|set-up|images|remote/u.test(path));

const functions = [...new Map(scripts.flat().map((one) => [one.text, one])).values()];

const format = (lapses: readonly Lapse[]) => [
  ...new Set(lapses.map(({ caller, code }) => `${caller}: ${code}`)),
];

const listCallers = (lapses: readonly Lapse[]) =>
  [...new Set(lapses.map(({ caller }) => caller))].sort();

test('whatever a condition calls guards each of its reads', { timeout: 300_000 }, () => {
  expect(scripts.length).toBeGreaterThan(30);
  expect(format(scripts.flatMap(findUncheckedCommands))).toEqual([]);
});

test('a function that always runs with set -e has no guards', { timeout: 300_000 }, () => {
  // watch.sh runs without set -e, and triage.sh without the trap that reports a failure.
  const shared = parseScripts((path) => /watch|triage/u.test(path)).flat();
  const isShared = ({ caller }: Lapse) => shared.some(({ name }) => name === caller);
  expect(format(findNeedlessGuards(scripts).filter((guard) => !isShared(guard)))).toEqual([]);
});

test('no substitution loses its status', () => {
  expect(format(functions.flatMap(findMaskedSubstitutions))).toEqual([]);
});

test('no condition rests on jq -e', () => {
  expect(format(functions.flatMap(findJqConditions))).toEqual([]);
});

test('a predicate aborts if it cannot tell, unless its caller asks again or then takes the careful way', () => {
  expect(listCallers(functions.flatMap(findFailuresAsAnswers))).toEqual([
    'has_foreign_swarm_certificate', // the wait for the Swarm asks again
    'has_recovered_without', // the start guard lets a host boot while its peers are silent
    'has_replacement_swarm_node', // the operator is sent to that machine, which knows
    'has_too_few_managers', // no new Swarm cluster is forced, and the next script requires a leader
    'has_workflow_ended', // the wait for the task asks again
    'is_backup_decodable', // it judges the status itself
    'is_name_unknown', // the lookup then counts as unanswered, which stops the script
    'is_successful', // it judges the status itself
    'is_unknown_swarm_node', // the removal of the node is attempted, and warns if it fails
    'must_restart_clients_first', // the databases are then checked after the restart
  ]);
});

test('a read in a condition has a branch for its failure, unless that takes the careful way', () => {
  expect(listCallers(functions.flatMap(findAmbiguousAssignments))).toEqual([
    'check_need_for_row_comparison', // it gives up on the database in both cases
    'check_start', // the start guard lets a host without etcd data boot
    'copy_with_rsync', // the copy counts as failed
    'delete_etcd_user', // it exits in both cases
    'describe_service', // the backup is incomplete either way
    'follow_task', // it asks again, and a task without progress ends the wait with an error
    'get_latest_container', // it asks again, and then exits
    'inspect_database', // the verdict is that the inspection has failed
    'is_unknown_swarm_node', // it goes on to read the error
    'list_stack_environment', // find_file_locally_or_in_backup starts no program, and fails only if there is no such file
    'list_unresolved_instances', // it goes on to read the error
    'probe_etcd_member', // the revision is asked for in another way
    'probe_host_health', // the host's API is asked instead
    'probe_member_health', // the member is not reported healthy, and the wait asks again
    'probe_remote_control_plane', // the service is not reported stopped
    'query_held_node_instances', // the node stays held either way, and only the advice differs
    'record_unchecked_nodes', // the operator is told to check the node
    'require_bundled_tool_checksums', // the tools are hashed again
    'require_no_busybox', // type starts no program, and fails only if there is no such command
    'write_row_comparison_input', // it exits in both cases
  ]);
});

test('no function prints a word in place of failing', () => {
  const printing = functions.filter(({ text }) => /\becho '?(unknown|null)\b/u.test(text));
  expect(printing.map(({ name }) => name).sort()).toEqual([
    'format_time_since', // it only describes a backup's age
    'get_backup_age', // likewise
    'probe_etcd_member', // such a member may have a leader, which stops a recovery
  ]);
});

const checkEach =
  (find: (one: BashFunction) => readonly Lapse[]) => (all: readonly BashFunction[]) =>
    all.flatMap(find);

const findGuards = (all: readonly BashFunction[]) => findNeedlessGuards([all]);

test.each([
  ['a() { if b; then :; fi; }\nb() { x=$(jq .); echo; }', findUncheckedCommands, 1],
  ['a() { b || die; }\nb() { c; echo; }\nc() { jq .; }', findUncheckedCommands, 1],
  ['a() { wait_for 1 b; }\nb() { for x in 1; do jq .; done; }', findUncheckedCommands, 1],
  ['a() { if b; then :; fi; }\nb() { x=$(jq .) || return; jq .; }', findUncheckedCommands, 0],
  ['a() { b; }\nb() { x=$(jq .); echo; }', findUncheckedCommands, 0],
  ['a() { b; }\nb() { x=$(jq .) || return; echo; }', findGuards, 1],
  ['a() { if b; then :; fi; }\nb() { x=$(jq .) || return; echo; }', findGuards, 0],
  ['a() { trap b EXIT; }\nb() { x=$(jq .) || return; echo; }', findGuards, 0],
  ['a() { for x in $(b); do :; done; mapfile < <(b); }', checkEach(findMaskedSubstitutions), 2],
  ['a() { x=$(b) y=$(b); z=$(<file); }', checkEach(findMaskedSubstitutions), 1],
  ['a() { if jq -e .x file >/dev/null; then :; fi; }', checkEach(findJqConditions), 1],
  ['is_a() { x=$(b) || return; [[ -n $x ]]; }', checkEach(findFailuresAsAnswers), 1],
  ['is_a() { x=$(b) || abort; [[ -n $x ]]; }', checkEach(findFailuresAsAnswers), 0],
  ['a() { if x=$(b) && [[ -d $x ]]; then c; else d; fi; }', checkEach(findAmbiguousAssignments), 1],
  ['a() { if c; then :; elif c && x=$(b); then c; fi; }', checkEach(findAmbiguousAssignments), 1],
  ['a() { if x=$(b); then c; fi; }', checkEach(findAmbiguousAssignments), 1],
  ['a() { if ! x=$(b) || [[ -z $x ]]; then c; fi; }', checkEach(findAmbiguousAssignments), 1],
  ['a() { if c && ! x=$(b); then die; fi; }', checkEach(findAmbiguousAssignments), 0],
  ['a() { if x=$(b); then c; else die; fi; }', checkEach(findAmbiguousAssignments), 0],
])('the rules judge %j', (source, find, count) => {
  expect(find(parseFunctions(source))).toHaveLength(count);
});
