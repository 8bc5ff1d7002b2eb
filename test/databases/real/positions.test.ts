// @module-tag slow
// A promoted replica resumes its subscriptions after the last commit that it has.

import { expect, test } from 'vitest';
import { $ } from 'zx';
import { expectExit } from '../host.ts';
import { hasSpock, idOf, startNodes } from './nodes.ts';

const origin = 'spk_app_n2_sub_n2_n1';

/** n1 has a streaming replica. */
async function startWithReplica() {
  const nodes = await startNodes('n1', 'n2');
  const { sql, run, connectTo, start, stop, call, cluster, waitUntil } = nodes;
  await nodes.replicate('n2', 'CREATE TABLE log (line int)');
  sql('n1', "ALTER SYSTEM SET wal_keep_size = '128MB'"); // as Patroni does
  run('pg_basebackup', ['--no-sync', '-c', 'fast', '-R', '-D', 'n1b', '-d', connectTo('n1')]);
  start('n1b');
  async function losePrimary() {
    const end = sql('n1', 'SELECT pg_switch_wal()');
    await waitUntil('n1b', `SELECT pg_last_wal_replay_lsn() >= '${end}'`, 't');
    stop('n1', 'immediate');
    nodes.describe('n1b', 'n2');
  }
  async function promote() {
    cluster.etcd.set('/patroni/db1:n2/leader', idOf('n2'));
    expectExit(
      await call('promote', `rename_slots_before_promotion db1:n1 ${idOf('n1b')} true`),
      0,
    );
    cluster.etcd.set('/patroni/db1:n1/leader', idOf('n1b'));
    sql('n1b', 'SELECT pg_promote()');
  }
  async function finish() {
    const result = await call('promote', 'finish_pending_promotions');
    expectExit(result, 0);
    expect(result.output).not.toContain('Could not');
  }
  return { ...nodes, losePrimary, promote, finish };
}

test.runIf(hasSpock).each(['before', 'after'])(
  'a provider whose slot has fallen back, and that returns %s the promotion, sends each commit once',
  async (moment) => {
    const {
      sql,
      replicate,
      start,
      stop,
      losePrimary,
      promote,
      finish,
      waitUntil,
      postgresDirectory,
    } = await startWithReplica();
    const shell = $({ cwd: postgresDirectory });
    await shell`cp -a n2/pg_replslot slots`;
    await replicate('n2', 'INSERT INTO log VALUES (1); INSERT INTO log VALUES (2)');
    await losePrimary();
    sql('n2', 'INSERT INTO log VALUES (3)');
    stop('n2', 'immediate');
    await shell`cp -a slots/. n2/pg_replslot`;
    if (moment === 'before') start('n2');
    await promote();
    await finish();
    if (moment === 'after') start('n2');
    await waitUntil('n1b', 'SELECT max(line) FROM log', '3');
    expect(sql('n1b', 'SELECT array_agg(line ORDER BY line) FROM log')).toBe('{1,2,3}');
  },
);

test.skipIf(hasSpock)(
  'no position of a provider that has been replaced or promoted is taken',
  async () => {
    const { sql, applyFrom, stop, losePrimary, promote, finish } = await startWithReplica();
    const getSlot = () => sql('n2', 'SELECT confirmed_flush_lsn FROM pg_replication_slots');
    const getPosition = () =>
      sql('n1b', `SELECT pg_replication_origin_progress('${origin}', false)`);
    applyFrom('n2', 'n1', 1, 'INSERT INTO log VALUES (1)', '9/0');
    applyFrom('n2', 'n1', 2, 'INSERT INTO log VALUES (2)', '0/500');
    await losePrimary();
    const slot = getSlot();
    await promote();
    expect(getSlot()).toBe(slot);
    stop('n2');
    await finish();
    expect(getPosition()).toBe('0/500');

    sql('n1b', `SELECT pg_replication_origin_advance('${origin}', '0/400'), pg_current_xact_id()`);
    await finish();
    expect(getPosition()).toBe('0/400');
  },
);
