// biome-ignore-all lint/suspicious/noTemplateCurlyInString: these strings are bash
import { expect, test } from 'vitest';
import { findPossibleChanges } from '../../../compiler/check/read-only.ts';
import { bundleOf, examples } from '../../goldens.ts';

async function readScript(example: string, name: string): Promise<string> {
  return (await bundleOf(example)).find(({ path }) => path === name)?.text ?? '';
}

test.each(examples())('the check of %s is read-only', async (example) => {
  const script = await readScript(example, 'check.sh');
  expect(script).toContain('jq_plan_restore');
  expect(findPossibleChanges(script)).toEqual([]);
});

test.each([
  ['touch etcd/x', 'touch etcd/x'],
  ['echo >plan-recovery/x', '> plan-recovery/x'],
  ['run rm -rf -- "${SCRATCH}/../x"', 'rm -rf -- <scratch>/../x'],
  ['docker_retry service scale a=0', 'docker service scale a=0'],
  ['x=$(retry_once etcdctl_timed del key)', 'del key'],
  ['query_each_in_parallel "a b" docker_once kill', 'docker kill'],
  ['poll_until 1 x y docker_once swarm leave', 'docker swarm leave'],
  ['api_request 1 -X DELETE url', '-X DELETE url'],
  ['api_request 1 --data-binary @- url', '--data-binary'],
  ['api_request 1 --json {} url', '--json'],
  ['curl -X DELETE url', '-X DELETE url'],
  ['trap "rm -rf etcd" EXIT', 'rm -rf etcd'],
  ['kill 1', 'kill 1'],
  ['open_backup file "${DATA_DIR}"', 'mkdir -p -- ?'],
  ['extract_snapshot a b etcd/db', '> etcd/db'],
  ['start_temporary_etcd "${SCRATCH}/log" etcd a b', 'etcd --data-dir etcd'],
  ['sed -i s/a/b/ file', 'sed -i'],
  ['find . -delete', 'find . -delete'],
  ['SCRATCH=/data', 'SCRATCH=/data'],
  ['local path="${SCRATCH}/x"; path=/etc; rm -- "${path}"', 'rm -- ?'],
  ['"${OPTIONS[--from]}"', ': ?'],
])('a check that runs %s is refused', async (command, found) => {
  const script = await readScript('three-servers-two-lost', 'check.sh');
  const changed = script.replace('\npreflight() {\n', (start) => `${start}${command}\n`);
  expect(findPossibleChanges(changed).join('\n')).toContain(found);
});

test('a function that only a trap can run is judged too', () => {
  expect(findPossibleChanges('hook() { rm x; }\ntrap hook EXIT\n')).toEqual(['hook: rm x']);
});
