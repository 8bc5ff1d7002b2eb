// Reads that fail or are killed, in cases that the sweep's sample may not include.
// @module-tag slow

import { expect, test } from 'vitest';
import { expectExit, startHost } from './host.ts';

const kill = (name: string) => `${name}() { kill -KILL "$BASHPID"; }`;

test('ask_each prints all answers in order, and fails if one of them is missing', async () => {
  const { call } = await startHost();
  const ask = (lost: number) =>
    call(
      'verify',
      `answer() { if (($1 == ${lost})); then kill -KILL "$BASHPID"; fi; echo "$1"; }
      answers=$(ask_each "$(seq 100)" answer); echo $answers`,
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
    `${kill('find_loss')}; get_promotion() { echo '${record}'; }; save_promotion() { echo saved; }
    check_gaps db1:n1 n2 app a b`,
  );
  expectExit(result, 0, 'could not tell whether db1:n1 or n2 has missed commits');
  expect(result.output).not.toContain('saved');
});

test('slots are not parked before the way back is on record', async () => {
  const { call } = await startHost();
  const result = await call(
    'promote',
    `observe_slots() { echo '{"obstacle": "", "peers": {"n2": {}}, "progress": {}}'; }
    save_promotion() { return 1; }; ask_instance() { echo parked >&2; }
    park_slots db1:n1 a false || echo promoted`,
  );
  expectExit(result, 1, /ERROR: could not .* for park_slots/u);
  expect(result.output).not.toMatch(/parked|promoted/u);
});

test('a snapshot whose check is killed is not called damaged', async () => {
  const { call } = await startHost();
  const open = (fault: string) =>
    call(
      'prepare',
      `head -c 544 /dev/zero >"$SCRATCH/backup.db"; ${fault}; open_snapshot "$SCRATCH/backup.db" "$SCRATCH"`,
    );
  const status = `timeout() { echo '{"revision": 1, "totalKey": 1}'; }`;
  expectExit(await open(status), 78, 'its checksum does not match');
  for (const fault of [kill('timeout'), `${status}; ${kill('hash_stream')}`])
    expectExit(await open(fault), 1, 'ERROR: could not read');
});

test.for(['cat', 'gzip'])(
  'an archive from %s whose reader fails is not called damaged',
  async (encoder) => {
    const { call } = await startHost();
    const open = (fault: string) =>
      call(
        'prepare',
        `cd "$SCRATCH"; mkdir opened; seq 100000 >snapshot.db; echo key >ca.key
      jq -Rn --arg cluster "$CLUSTER" '{format: "backup/1", $cluster, files: [inputs / "  " | {(last): first}] | add}' \\
        < <(sha256sum snapshot.db ca.key) >manifest.json
      sha256sum manifest.json >manifest.sha256
      tar -c manifest.json manifest.sha256 ca.key snapshot.db | ${encoder} >backup
      ${fault}; open_archive backup opened; echo intact`,
      );
    expectExit(await open(':'), 0, 'intact');
    expectExit(await open('truncate -s 102400 backup'), 78, 'is truncated');
    const readers = ['sha256sum', 'hash_stream', 'stream_snapshot', 'get_backup_format'];
    for (const reader of encoder === 'gzip' ? [...readers, 'decode_backup'] : readers)
      expectExit(await open(kill(reader)), 1, 'ERROR: could not read');
  },
);
