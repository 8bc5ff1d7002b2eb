// Reads that fail or are killed, in cases that the sweep's sample may not include.
// @module-tag slow

import { expect, test } from 'vitest';
import { expectExit, startHost } from './host.ts';

const kill = (name: string) => `${name}() { kill -KILL "$BASHPID"; }`;
const fail = (name: string, status: number, words: string) =>
  `${name}() { echo '${words}' >&2; return ${status}; }`;

test('query_each_in_parallel prints all answers in order, and fails if one of them is missing', async () => {
  const { call } = await startHost();
  const ask = (lost: number) =>
    call(
      'verify',
      `answer() { if (($1 == ${lost})); then kill -KILL "$BASHPID"; fi; echo "$1"; }
      answers=$(query_each_in_parallel "$(seq 100)" answer); echo $answers`,
    );
  expectExit(await ask(0), 0, Array.from({ length: 100 }, (_, index) => index + 1).join(' '));
  for (const lost of [1, 50, 100]) expectExit(await ask(lost), 1, 'ERROR: could not read');
});

test('a database whose inspection is killed does not pass verification', async () => {
  const { call } = await startHost();
  const result = await call('verify', `${kill('inspect_database')}; verify_databases`);
  expect(result.status, result.output).not.toBe(0);
  expect(result.output).toMatch(/ERROR: .*could not/u);
});

test('a promotion stays unfinished if the search for missed commits is killed', async () => {
  const { call } = await startHost();
  const record = '{"peers": {"n2": {"sent_until": "10", "received_until": "10"}}}';
  const result = await call(
    'promote',
    `${kill('find_skipped_commits')}; get_promotion_progress() { echo '${record}'; }; save_promotion_progress() { echo saved; }
    record_skipped_commits db1:n1 n2 app a b`,
  );
  expectExit(result, 0, 'could not tell whether db1:n1 or n2 has missed commits');
  expect(result.output).not.toContain('saved');
});

test('slots are not parked before the way back is on record', async () => {
  const { call } = await startHost();
  const result = await call(
    'promote',
    `free_and_inspect_spock_slots() { echo '{"blocker": "", "peers": {"n2": {}}, "progress": {}}'; }
    save_promotion_progress() { return 1; }; ask_instance() { echo parked >&2; }
    rename_slots_before_promotion db1:n1 a false || echo promoted`,
  );
  expectExit(result, 1, /ERROR: could not .* for rename_slots_before_promotion/u);
  expect(result.output).not.toMatch(/parked|promoted/u);
});

test('a snapshot whose check is killed is not called damaged', async () => {
  const { call } = await startHost();
  const open = (fault: string, size = 544) =>
    call(
      'from-backup',
      `head -c ${size} /dev/zero >"$SCRATCH/backup.db"; ${fault}; open_bare_snapshot "$SCRATCH/backup.db" "$SCRATCH"`,
    );
  // A damaged page can make etcdutl run out of memory, so the checksum has to decide first.
  const outOfMemory = fail('timeout', 2, 'fatal error: out of memory');
  expectExit(await open(outOfMemory), 78, 'its checksum does not match');
  expectExit(await open(kill('sha256_of_stdin')), 1, 'ERROR: could not read');
  for (const fault of [kill('timeout'), fail('tr', 1, 'surprise')])
    expectExit(await open(fault, 512), 1, 'ERROR: could not read');
});

test.for(['cat', 'gzip'])(
  'an archive from %s whose reader fails is not called damaged',
  async (encoder) => {
    const { call } = await startHost();
    const open = (fault: string) =>
      call(
        'from-backup',
        `cd "$SCRATCH"; mkdir opened; seq 100000 >snapshot.db; echo key >ca.key
      jq -Rn --arg cluster "$CLUSTER" '{format: "backup/1", $cluster, files: [inputs / "  " | {(last): first}] | add}' \\
        < <(sha256sum snapshot.db ca.key) >manifest.json
      sha256sum manifest.json >manifest.sha256
      tar -c manifest.json manifest.sha256 ca.key snapshot.db | ${encoder} >backup
      ${fault}; open_archive backup opened; echo intact`,
      );
    expectExit(await open(':'), 0, 'intact');
    expectExit(await open('truncate -s 102400 backup'), 78, 'is truncated');
    const readers = ['sha256sum', 'sha256_of_stdin', 'stream_snapshot', 'get_backup_format'];
    for (const reader of encoder === 'gzip' ? [...readers, 'decode_backup'] : readers)
      expectExit(await open(kill(reader)), 1, 'ERROR: could not read');

    const fullDisk = 'tar: manifest.json: Cannot write: No space left on device';
    expectExit(await open(fail('tar', 2, `${fullDisk}; Not found in archive`)), 75, fullDisk);
    expectExit(await open(fail('tar', 2, 'tar: surprise')), 1, 'failed: tar: surprise');
    expectExit(await open(fail('sha256sum', 1, 'surprise')), 1, 'failed: surprise');
    if (encoder === 'cat') return;
    const halfway = `gzip() { command gzip "$@" | head -c 600; echo 'gzip: surprise' >&2; return 1; }`;
    expectExit(await open(halfway), 1, /gzip failed: .*gzip: surprise/u);
  },
);

test.for([
  [1, 'Error: cannot allocate memory', 75, 'cannot allocate memory'],
  [2, 'runtime/cgo: pthread_create failed', 1, 'failed: runtime/cgo: pthread_create failed'],
  [1, 'Error: invalid database', 78, 'is damaged'],
  [2, 'panic: assertion failed: Page expected to be: 2', 78, 'is damaged'],
] as const)('etcdutl exits with %i and says "%s"', async ([status, words, expected, message]) => {
  const { call } = await startHost();
  const result = await call(
    'from-backup',
    `head -c 4096 /dev/zero >"$SCRATCH/backup.db"; ${fail('timeout', status, words)}
    open_bare_snapshot "$SCRATCH/backup.db" "$SCRATCH"`,
  );
  expectExit(result, expected, message);
});

test.for([
  ['is_certificate "$SELF"', 'openssl', 1, 'Unable to load certificate'],
  [
    'is_certificate_valid_for "$SELF" 192.0.2.1',
    'openssl',
    1,
    'IP 192.0.2.1 does NOT match certificate',
  ],
  ['has_interface_with_address 192.0.2.1', 'ip', 2, 'RTNETLINK answers: Network is unreachable'],
  ['has_support_for_options find', 'find', 1, 'find: unrecognized: -printf'],
] as const)('%s takes only the known message for a no', async ([question, program, status, no]) => {
  const { call } = await startHost();
  const ask = (words: string) =>
    call('check', `${fail(program, status, words)}; ${question} || echo 'the answer is no'`);
  expectExit(await ask(no), 0, 'the answer is no');
  expectExit(await ask('surprise'), 1, 'failed: surprise');
});

test.for([
  ['192.0.2.1', 'No route to host', 'silent'],
  ['192.0.2.1', 'Connection timed out', 'silent'],
  ['fe80::1', 'Invalid argument', 'silent'],
  ['2001:db8::1', 'Cannot assign requested address', 'silent'],
  ['192.0.2.1', 'Cannot assign requested address', 'failed'],
  ['192.0.2.1', 'No buffer space available', 'failed'],
] as const)('a connection to %s that ends with "%s" is %s', async ([address, error, answer]) => {
  const { call } = await startHost();
  const connect = fail('timeout', 1, `bash: connect: ${error} /dev/tcp/${address}/2379: ${error}`);
  const result = await call('check', `${connect}; probe_port ${address}:2379 || echo failed`);
  expectExit(result, 0, new RegExp(`^${answer}$`, 'mu'));
});

test.for([
  ['a refused connection', 7, 'silent'],
  ['a timeout', 28, 'silent'],
  ['a damaged certificate', 58, 'silent'],
  ['a full disk', 23, 'failed'],
  ['too little memory', 27, 'failed'],
] as const)('a server whose request ends with %s (curl %i) is %s', async ([, status, answer]) => {
  const { call } = await startHost();
  const probe = 'probe_api https://192.0.2.1:3000 || echo failed';
  const result = await call('check', `${fail('with_timeout', status, '')}; ${probe}`);
  expectExit(result, 0, new RegExp(`^${answer}$`, 'mu'));
});

test.for([
  ['parsing age header: unexpected intro', 'damaged'],
  ['failed to read intro: read /dev/stdin: connection reset by peer', 'unread'],
] as const)('a file whose header gives age the error "%s" is %s', async ([error, answer]) => {
  const { call } = await startHost();
  const outcome = `is_decoder_result_conclusive 1 'age: error: failed to read header: ${error}'`;
  expectExit(await call('from-backup', `${outcome} && echo damaged || echo unread`), 0, answer);
});

test('a damaged file is found whatever its name says', async () => {
  const { call } = await startHost();
  const result = await call(
    'from-backup',
    `cd "$SCRATCH"; echo a >'permission denied'; sha256sum 'permission denied' >sums; echo b >'permission denied'
    has_matching_checksums . sums || echo damaged`,
  );
  expectExit(result, 0, 'damaged');
});

test('a server whose etcd cannot be read is not taken for one of another cluster', async () => {
  const { call } = await startHost();
  const find = (words: string) =>
    call(
      'check',
      `probe_etcd_servers() { :; }; get_other_servers_in_state() { echo "\${OTHER_SERVERS[0]}"; }
      ${fail('get_recovery_id_from_etcd', 1, words)}; find_server_in_restored_cluster plan-1; echo none`,
    );
  expectExit(await find('context deadline exceeded'), 75, 'context deadline exceeded');
  expectExit(await find('etcdserver: authentication failed'), 0, 'none');
});

test('a promotion waits for etcd to say where a local instance has its data, but not for a record', async () => {
  const { call } = await startHost();
  const observe = (read: string) =>
    call(
      'promote',
      `mkdir -p "$SCRATCH/data/pgdata"; get_control_plane_etcd_value() { ${read}; }
      ask_instances() { echo '{}'; }; get_database() { return 1; }
      query_held_node_instances db1 '{"instances": [{"id": "a", "host": "'$HOST'", "is_registered": false}]}'; echo observed`,
    );
  const record = `jq -n --arg path "$SCRATCH/data" '.state.resources["filesystem.dir"]["a-data"].attributes.full_path = $path'`;
  expectExit(await observe(record), 0, '"has_data": true');
  expectExit(await observe('return 1'), 75, 'so nothing is promoted');
  for (const answer of [':', `echo '{"state": {"resources": {}}}'`]) {
    const result = await observe(answer);
    expectExit(result, 0, 'observed');
    expect(result.output).not.toContain('has_data');
  }
});
