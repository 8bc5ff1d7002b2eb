// biome-ignore-all lint/suspicious/noTemplateCurlyInString: these strings are bash
import { expect, test } from 'vitest';
import { isHarmlessSed } from '../../../compiler/check/allowed-arguments.ts';
import { checkCodeOutsideCore, findChangesOutsideCore } from '../../../compiler/check/read-only.ts';
import { bundleOf } from '../../goldens.ts';
import { everyScript } from '../../tools/every-script.ts';

/** Returns what the compiler finds once a command has been planted at the start of a function. */
async function plant(path: string, name: string, command: string): Promise<string> {
  const { text = '' } =
    (await bundleOf('three-servers-two-lost')).find((file) => file.path === path) ?? {};
  expect(text).toContain(`\n${name}() {\n`);
  const changed = text.replace(`\n${name}() {\n`, (start) => `${start}${command}\n`);
  return findChangesOutsideCore({ path, text: changed }).join('\n');
}

test.each(['swarm', 'systemd'])('on %s, only the core of a script changes anything', (name) => {
  const scripts = everyScript.filter(({ orchestrator }) => orchestrator === name);
  expect(scripts.length).toBeGreaterThan(40);
  expect(checkCodeOutsideCore(scripts).map(({ file, what }) => `${file}: ${what}`)).toEqual([]);
});

test.each([
  // Files
  ['touch etcd/x', 'touch etcd/x'],
  ['echo 1<>etcd/db', '<> etcd/db'],
  ['echo >&etcd/db', '>& etcd/db'],
  ['run rm -rf -- "${SCRATCH}/${x}/../../y"', 'rm -rf -- ‹scratch›/?/../../y'],
  ['run rm -rf -- "${RUN_DIR}"', 'rm -rf -- plan-recovery'],
  ['run rm -f -- "${RUN_DIR}/before/generated.config.json"', '/before/'],
  ['rm -- plan-recovery/snapshots/*', 'rm -- plan-recovery/snapshots'],
  ['write_file generated.config.json', '> generated.config.json.new'],
  ['local path="${SCRATCH}/x"; path=/etc; rm -- "${path}"', 'rm -- ?'],
  ['sed -i s/a/b/ file', 'sed -i'],
  ["sed -n 'w etcd/db' file", 'w etcd/db'],
  ['sort -uo file file', 'sort -uo'],
  ['awk \'BEGIN { "reboot" | getline }\'', 'getline'],
  ['find . -delete', 'find . -delete'],
  ['openssl rand -out etcd/db 1', 'openssl rand'],
  // Processes
  ['kill "${pid}"', 'kill ?'],
  ['freeze_process_tree 1', 'kill -STOP 1'],
  ['trap "rm -rf etcd" EXIT', 'rm -rf etcd'],
  ['"${OPTIONS[--from]}"', ': ?'],
  ['eval "${x}"', 'eval ?'],
  ['run_bundle_script host-1/2-restore.sh --apply', '2-restore.sh --apply'],
  // Docker, etcd and the API
  ['docker_retry service scale a=0', 'docker service scale a=0'],
  ['poll_until 1 x y docker_once swarm leave', 'docker swarm leave'],
  ['query_each_in_parallel "a b" docker_once kill', 'docker kill'],
  ['x=$(retry_once etcdctl_timed del key)', 'del key'],
  ["etcdctl_timed txn -w json <<<$'\\ndel a\\n\\n'", 'txn -w json'],
  ['api_request 1 -X DELETE url', '-X DELETE url'],
  ['api_request 1 --data-binary @- url', '--data-binary'],
  ['api_request 1 -XPUT url', '-XPUT'],
  // Postgres
  ['query_instance a b c "${SQL_REFUSE_WRITES}"', 'SQL_REFUSE_WRITES'],
  ["query_instance a b c '/* writes */ DROP TABLE t'", '/* writes */'],
  ["query_instance a b c 'BEGIN READ WRITE; DROP TABLE t'", 'READ WRITE'],
  ["run_psql 1 a b c 'DROP TABLE t'", 'docker exec'],
  // What the analysis assumes
  ['SCRATCH=/data', 'SCRATCH=/data'],
  ['read -r LOG_FILE', 'LOG_FILE=?'],
  ['PATH=/tmp', 'PATH=/tmp'],
  ['jq() { :; }', 'jq()'],
  ["'quarantine_instance' a", 'quarantine_instance a'],
])('a message that also runs %s is refused', async (command, found) => {
  expect(await plant('databases/promote.sh', 'info', command)).toContain(found);
});

test('a helper is refused if it does more with an argument than the core has asked for', async () => {
  expect(await plant('host-1/2-restore.sh', 'run', 'rm -rf -- "$2"')).toContain('rm -rf');
  expect(await plant('host-1/2-restore.sh', 'run', '"$@" --force')).toContain('--force');
});

test('a guard may change nothing either', async () => {
  expect(await plant('host-1/1-prepare.sh', 'require_fencing', 'reboot')).toContain('reboot');
  expect(await plant('rare/from-backup.sh', 'require_backup_of_this_cluster', 'reboot')).toContain(
    'reboot',
  );
});

test.each([
  ['echo >plan-recovery/x', '> plan-recovery/x'],
  ['start_temporary_etcd "${SCRATCH}/log" etcd a b', 'etcd --data-dir etcd'],
  ['# Change: rm x\nrm x', 'a declared change'],
])('check.sh may not even run %s', async (command, found) => {
  expect(await plant('check.sh', 'preflight', command)).toContain(found);
});

test('a function that only a trap can run is judged too', () => {
  const text = 'hook() { rm x; }\nEXIT_HOOKS+=(hook)\n';
  expect(findChangesOutsideCore({ path: 'a.sh', text })).toEqual(['hook: rm x']);
});

test.each<[boolean, ...string[]]>([
  [true, '-n', '2,/^$/s/^# [a/b]//p'],
  [true, '-E', '-e', ':again', '-e', 's|w x|e|g; t again', '--', 'file'],
  [false, 's/a/b/w file'],
  [false, 's/a/b/e'],
  [false, '/a/{p;W file\n}'],
  [false, '-e', 'p', '-e', 'e reboot'],
  [false, '-f', 'program'],
  [false, '-n', '?'],
  [false, 'p', '-i', 'file'],
])('it is %s that sed only prints with %s %s', (expected, ...words) => {
  expect(isHarmlessSed(words)).toBe(expected);
});
