import { expect, test } from 'vitest';
import { readChangeList } from '../../compiler/emit/changes/list.ts';
import { findChangesWithoutFlag, findWrongConditions } from '../changes/conditions.ts';
import { createMatcher, needsListing } from '../changes/match.ts';

function isMatch(command: string, call: string): boolean {
  const header = `#\n# Changes, by step\n#   step:\n#     1   ${command}\n\n`;
  return createMatcher(readChangeList(header) ?? [])(call.split(' ')).length > 0;
}

test.each([
  ['docker service scale a=0', 'docker service scale --detach a=0', true],
  ['docker service scale a=0', 'docker service scale a=1', false],
  ['docker service scale a=0', 'docker service scale a=0 b=0', false],
  ['docker service scale {a,b}=0', 'docker service scale a=0 b=0', true],
  ['docker service scale {a,b}=0', 'docker service scale c=0', false],
  ['docker node rm <old node>', 'docker node rm x1', true],
  ['docker node rm <old node>', 'docker node rm --force x1', false],
  ['docker service update ... a', 'docker service update --force a', true],
  ['docker service update ... a', 'docker service update --force ba', false],
  ['etcdctl put .../databases/$database', 'etcdctl --dial-timeout 5s put /databases/app', true],
  ['DELETE http://h:3000/v1/hosts/h-2', 'curl -s -X DELETE -o f http://h:3000/v1/hosts/h-2', true],
  ['DELETE http://h:3000/v1/hosts/h-2', 'curl -s -X DELETE http://h:3000/v1/hosts/h-3', false],
  ['mv etcd $RUN_DIR/...', 'mv -T -- etcd plan-recovery/p-1/before/etcd', true],
  ['mv etcd $RUN_DIR/...', 'mv -T -- etcd /tmp/etcd', false],
  ['write /etc/a', 'mv -T -- /etc/a.new /etc/a', true],
  ['write /etc/a', 'mv -T -- /etc/b /etc/a', false],
  ['write /etc/a', 'rm -- /etc/a', false],
])('%s matches %s: %s', (command, call, want) => {
  expect(isMatch(command, call)).toBe(want);
});

test('a long argument that does not match is rejected without backtracking', () => {
  const header = '#\n# Changes, by step\n#   step:\n#     1   docker exec <container> true\n\n';
  const match = createMatcher(readChangeList(header) ?? []);
  expect(match(['docker', 'exec', 'word '.repeat(200), 'false'])).toEqual([]);
});

test.each([
  ['cp -a -- etcd plan-recovery/p-1/copy', false],
  ['mkdir -p -- etcd', false],
  ['mv -T -- etcd plan-recovery/p-1/etcd', true],
  ['rm -- /data/plan-recovery/snapshots/a.tar', true],
  ['docker kill a', true],
])('%s must be listed: %s', (call, want) => {
  expect(needsListing(call.split(' '))).toBe(want);
});

const toPsql = (sql: string) => ['docker', 'exec', 'postgres', 'psql', '-c', sql];

test.each([
  ["SELECT spock.sync_event() - '0/0'", true],
  ['ALTER SYSTEM RESET a', true],
  ["SELECT * FROM pg_control_checkpoint() WHERE kind = 'DELETE' -- no UPDATE", false],
])('the SQL %s must be listed: %s', (sql, want) => {
  expect(needsListing(toPsql(sql))).toBe(want);
});

const listing = `#!/bin/bash
# a.sh: title
# Changes, by step
#   stop:
#       docker kill a  @stop:1
#       docker kill b  [rarely, if --force is given]  @stop:2
#       psql SELECT pg_switch_wal()  [if it archives]  @stop:3

`;
const kill = (name: string) => ['docker', 'kill', name];

test('a declaration matches only the SQL that it names', () => {
  const match = createMatcher(readChangeList(listing) ?? []);
  expect(match(toPsql('SELECT pg_walfile_name(pg_switch_wal() - 1)'))).toHaveLength(1);
  expect(match(toPsql('SELECT spock.sync_event()'))).toEqual([]);
});

test('a usual recovery makes every change without a condition, and no rare one', () => {
  expect(findWrongConditions(listing, [kill('a')])).toEqual([]);
  expect(findWrongConditions(listing, [kill('b')])).toEqual([
    'a.sh made a change that it lists as rare: docker kill b',
    'a.sh did not make a change that has no condition: docker kill a  @stop:1',
  ]);
});

test('a change that is listed for an option needs that option', () => {
  expect(findChangesWithoutFlag(listing, [kill('b')], ['--force'])).toEqual([]);
  expect(findChangesWithoutFlag(listing, [kill('a'), kill('b')], [])).toEqual([
    expect.stringMatching(/: docker kill b$/u),
  ]);
});
