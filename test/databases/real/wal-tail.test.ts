// @module-tag slow
// What pg_waldump finds in the WAL of an old primary, after the position at which its replica was promoted.

import { readFileSync, rmSync, truncateSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { $ } from 'zx';
import { startHost } from '../host.ts';
import { programs, startNodes } from './nodes.ts';

const segmentBytes = 2 ** 24;
const switchWal = 'SELECT pg_switch_wal();';
const insert = 'INSERT INTO t VALUES (1);';
const rollback = `BEGIN; ${insert} ROLLBACK; ${switchWal}`;

const nameSegment = (number: number): string =>
  `00000001${number.toString(16).toUpperCase().padStart(16, '0')}`;

async function crashPrimary(before: string, after: string, lag = 0) {
  const { sql, stop, postgresDirectory } = await startNodes('n1');
  const { call } = await startHost('systemd');
  sql('n1', `CREATE TABLE t (id int); ${before}`, 'postgres');
  const position = sql('n1', "SELECT pg_current_wal_lsn() - '0/0'");
  sql('n1', after, 'postgres');
  stop('n1', 'immediate');
  await $({ cwd: postgresDirectory })`ln -s n1 pgdata`;
  const promotedAt = Number(position) + lag;
  const instance = JSON.stringify({
    id: 'old',
    database: 'db1',
    timeline: 1,
    position: promotedAt,
  });
  const probe = `PATH="${programs}:$PATH" probe_diverged_commits '${instance}' ${postgresDirectory}`;
  return {
    position: Number(position),
    wal: join(postgresDirectory, 'n1/pg_wal'),
    getVerdict: async () =>
      /verdict: (\w+)/u.exec((await call('promote', `echo "verdict: $(${probe})"`)).output)?.[1],
  };
}

test.each([
  ['nothing', '', '', 'none'],
  ['nothing, at the end of a segment', switchWal, '', 'none'],
  ['a rollback', '', rollback, 'none'],
  ['a commit', '', insert, 'own'],
  ['a commit that begins a segment', switchWal, insert, 'own'],
  ['a commit in a later segment', '', switchWal + insert, 'own'],
])('%s, with and without preallocated segments', async (_, before, after, verdict) => {
  const { wal, getVerdict } = await crashPrimary(before, after);
  expect(await getVerdict()).toBe(verdict);
  for (let number = 1; number < 200; number++) {
    const file = join(wal, nameSegment(number));
    writeFileSync(file, '', { flag: 'a' });
    truncateSync(file, segmentBytes);
  }
  expect(await getVerdict()).toBe(verdict);
});

test.each([0, 3 * segmentBytes])(
  'WAL that is gone proves nothing, %i bytes behind',
  async (lag) => {
    const { wal, getVerdict } = await crashPrimary(insert, '', lag);
    expect(await getVerdict()).toBe('none');
    await $({ cwd: wal })`rm 0000*`;
    expect(await getVerdict()).toBe('possible');
  },
);

test('a missing segment is not the end of the WAL', async () => {
  const { wal, position, getVerdict } = await crashPrimary('', rollback + rollback + insert);
  rmSync(join(wal, nameSegment(Math.floor(position / segmentBytes) + 1)));
  expect(await getVerdict()).toBe('possible');
});

test('a damaged record before the latest checkpoint is not the end of the WAL', async () => {
  const { wal, position, getVerdict } = await crashPrimary('', `${insert} CHECKPOINT;`);
  const file = join(wal, nameSegment(Math.floor(position / segmentBytes)));
  const offset = position % segmentBytes;
  writeFileSync(file, readFileSync(file).fill(0, offset, offset + 32));
  expect(await getVerdict()).toBe('possible');
});

test('a replica that has just followed a switchover reports the new timeline', async () => {
  const { sql, run, connectTo, start, stop, waitUntil, postgresDirectory } = await startNodes('n1');
  run('pg_basebackup', ['--no-sync', '-c', 'fast', '-R', '-D', 'n1b', '-d', connectTo('n1')]);
  stop('n1');
  writeFileSync(join(postgresDirectory, 'n1/standby.signal'), '');
  start('n1');
  sql('n1', 'SELECT pg_promote()');
  start('n1b');
  const end = sql('n1', 'SELECT pg_current_xact_id() \\gset\nSELECT pg_current_wal_insert_lsn()');
  await waitUntil('n1b', `SELECT pg_last_wal_replay_lsn() >= '${end}'`, 't');
  stop('n1', 'immediate');
  const query = readFileSync('templates/functions/10-databases/instance-state.sql', 'utf8');
  expect(JSON.parse(sql('n1b', query))).toMatchObject({ timeline: 2, history: expect.any(String) });
});
