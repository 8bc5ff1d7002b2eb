// @module-tag slow
// An instance may be rewound only if each commit that its new primary lacks is known to be redundant.

import { symlinkSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { hasSpock, idOf, programs, startNodes } from './nodes.ts';

const currentPosition = "SELECT pg_current_wal_insert_lsn() - '0/0'";

/** The WAL of n1 is probed, as if another instance had been promoted at an earlier position. */
async function startOldPrimary() {
  const nodes = await startNodes('n1', 'n2');
  const { call, cluster, postgresDirectory, replicate } = nodes;
  await replicate('n1', 'CREATE TABLE t (id int PRIMARY KEY)');
  nodes.applyFrom('n2', 'n1', 1, 'SELECT'); // registers the origin, in a commit of n1's own
  for (const node of ['n1', 'n2'] as const)
    cluster.etcd.set(`/patroni/db1:${node}/leader`, idOf(node));
  symlinkSync('n1', join(postgresDirectory, 'pgdata'));
  async function getVerdict(record: object) {
    const instance = JSON.stringify({ id: 'old', database: 'db1', scope: 'db1:n1', ...record });
    const readWal = `read_wal() { TZ=UTC ${programs}/pg_waldump --path "$2/pgdata/pg_wal" "\${@:3}"; }`;
    const probe = `probe_diverged_commits '${instance}' ${postgresDirectory}`;
    const { output } = await call('promote', `${readWal}; echo "verdict: $(${probe})"`);
    return /verdict: (\w+)/u.exec(output)?.[1] ?? output;
  }
  return { ...nodes, getVerdict };
}

test('a commit is redundant if its node has the original, or if it is housekeeping', async () => {
  const { sql, applyFrom, waitUntil, cluster, getVerdict } = await startOldPrimary();
  const probeAfter = async (change: () => unknown) => {
    const position = Number(sql('n1', `CHECKPOINT; ${currentPosition}`));
    await change();
    return getVerdict({ timeline: 1, position });
  };
  const applyOriginal = async (id: number) => {
    const insert = `INSERT INTO t VALUES (${id})`;
    const time = sql(
      'n2',
      `${insert}; SELECT extract(epoch FROM pg_xact_commit_timestamp(xmin)) FROM t WHERE id = ${id}`,
    );
    if (!hasSpock) applyFrom('n2', 'n1', Number(time), insert);
    await waitUntil('n1', `SELECT count(*) FROM t WHERE id = ${id}`, '1');
  };
  const progress = 'UPDATE spock.progress SET remote_lsn = remote_lsn';
  if (!hasSpock) sql('n1', 'INSERT INTO spock.progress VALUES (1, 2)');
  const applyLost = (statements: string) => applyFrom('n2', 'n1', 1_700_000_000, statements);

  expect(await probeAfter(() => applyOriginal(1))).toBe('redundant');
  const keepHouse = () => [applyLost(progress), sql('n1', 'ANALYZE t')];
  expect(await probeAfter(keepHouse)).toBe('redundant');
  const analyzeAndWrite = 'BEGIN; ANALYZE t; SAVEPOINT s; INSERT INTO t VALUES (0); COMMIT';
  expect(await probeAfter(() => sql('n1', analyzeAndWrite))).toBe('own');
  const applyLostAndOriginal = () => {
    applyLost(`INSERT INTO t VALUES (-1); ${progress}`);
    return applyOriginal(2);
  };
  expect(await probeAfter(applyLostAndOriginal), 'one original is lost').toBe('replicated');

  const newSegment = `SELECT pg_switch_wal(); CHECKPOINT; ${progress}`;
  applyLost(`INSERT INTO t VALUES (-2); ${newSegment}`);
  const position = Number(sql('n1', "SELECT checkpoint_lsn - '0/0' FROM pg_control_checkpoint()"));
  expect(await getVerdict({ timeline: 1, position }), 'it began earlier').toBe('replicated');

  cluster.etcd.delete('/patroni/db1:n2/leader');
  expect(await probeAfter(() => applyOriginal(3)), 'the node is down').toBe('replicated');
});

test('the primary says where a diverged instance has left its history', {
  tags: ['exhaustive'],
}, async () => {
  const {
    sql,
    run,
    connectTo,
    start,
    describe,
    applyFrom,
    cluster,
    postgresDirectory,
    getVerdict,
  } = await startOldPrimary();
  run('pg_basebackup', ['--no-sync', '-c', 'fast', '-D', 'n1b', '-d', connectTo('n1')]);
  writeFileSync(join(postgresDirectory, 'n1b/standby.signal'), '');
  start('n1b');
  sql('n1b', 'SELECT pg_promote()');
  describe('n1', 'n1b', 'n2');
  cluster.etcd.set('/patroni/db1:n1/leader', idOf('n1b'));
  const onLaterTimeline = { timeline: 2, position: 2 ** 32 };
  if (!hasSpock) {
    expect(await getVerdict(onLaterTimeline)).toBe('none');
    expect(await getVerdict({ is_diverged: true }), 'its WAL lacks the commit').toBe('possible');
    sql('n1', 'CHECKPOINT');
    applyFrom('n2', 'n1', 1_700_000_000, 'INSERT INTO spock.progress VALUES (1, 2)');
    expect(await getVerdict({ is_diverged: true })).toBe('redundant');
  }
  sql('n1', 'INSERT INTO t VALUES (1)');
  expect(await getVerdict(onLaterTimeline)).toBe('own');
  cluster.etcd.set('/patroni/db1:n1/leader', 'plan-recovery-hold');
  expect(await getVerdict({ is_diverged: true }), 'there is no primary').toBe('possible');
});
