import { expect, test } from 'vitest';
import { readChangeList } from '../../compiler/emit/changes/list.ts';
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

test.each([
  ['cp -a -- etcd plan-recovery/p-1/copy', false],
  ['mkdir -p -- etcd', false],
  ['mv -T -- etcd plan-recovery/p-1/etcd', true],
  ['rm -- /data/plan-recovery/snapshots/a.tar', true],
  ['docker kill a', true],
])('%s must be listed: %s', (call, want) => {
  expect(needsListing(call.split(' '))).toBe(want);
});
