// @module-tag slow

import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { $, sleep } from 'zx';
import { expectExit } from '../host.ts';
import { logWrites } from './logged-writes.ts';
import { hasSpock, idOf, startNodes } from './nodes.ts';

const slot = 'spk_app_n1_sub_n1_n2';
const flushWal = 'SELECT pg_switch_wal()'; // Spock commits asynchronously
const insert = (from: number, to: number) => `INSERT INTO t SELECT generate_series(${from}, ${to})`;

/** n1 gets a replica that receives nothing more. Before Postgres 16, a replica cannot have a logical slot. */
async function startWithLaggingReplica(
  slots: 'with slots' | 'without slots',
  prepare?: (nodes: Awaited<ReturnType<typeof startNodes>>) => Promise<void>,
) {
  const nodes = await startNodes('n1', 'n2');
  const { replicate, start, stop, call, sql, cluster, postgresDirectory } = nodes;
  await replicate('n2', 'CREATE TABLE t (id int PRIMARY KEY)');
  sql(
    'n1',
    `CREATE SEQUENCE wide; CREATE SEQUENCE narrow INCREMENT -1 MINVALUE -1000; CREATE SEQUENCE unused;
    SELECT setval('wide', 1), setval('narrow', -1)`,
  );
  await prepare?.(nodes);
  stop('n1');
  const shell = $({ cwd: postgresDirectory });
  // The snapshots that logical decoding saves never reach a replica.
  await shell`cp -a n1 n1b && touch n1b/standby.signal && rm -f n1b/pg_logical/snapshots/*`;
  if (slots === 'without slots') await shell`rm -r n1b/pg_replslot/${slot}`;
  start('n1');

  async function promote() {
    stop('n1', 'immediate');
    start('n1b');
    const isIdle =
      "SELECT wait_event LIKE 'Recovery%' FROM pg_stat_activity WHERE backend_type = 'startup'";
    await nodes.waitUntil('n1b', isIdle, 't');
    nodes.describe('n1b', 'n2');
    expectExit(
      await call('promote', `rename_slots_before_promotion db1:n1 ${idOf('n1b')} true`),
      0,
    );
    cluster.etcd.set('/patroni/db1:n1/leader', idOf('n1b'));
    sql('n1b', 'SELECT pg_promote()');
  }
  return { ...nodes, promote, finish: () => call('promote', 'finish_pending_promotions') };
}

test.each(hasSpock ? (['with slots', 'without slots'] as const) : (['without slots'] as const))(
  'a subscriber that is ahead, and away at the promotion of a replica %s, skips no new row',
  async (slots) => {
    const { sql, replicate, applyFrom, start, stop, promote, finish, verifyAndApprove, waitUntil } =
      await startWithLaggingReplica(slots);
    const deliver = (statement: string) => applyFrom('n1', 'n2', Date.now() / 1000, statement);
    if (hasSpock) await replicate('n1', insert(1, 5000));
    else {
      deliver(insert(1, 5000));
      sql('n2', `SELECT pg_replication_origin_advance('${slot}', '1/0')`);
    }
    sql('n2', flushWal);
    // After a crash, only its commits show how far it had got.
    stop('n2', hasSpock && slots === 'without slots' ? 'immediate' : 'fast');
    await promote();
    expect(() => sql('n1b', insert(-1, -1))).toThrow('read-only');
    expectExit(await finish(), 0);
    sql('n1b', insert(6001, 6010));

    start('n2');
    // Spock delivers these before the check for gaps ends. Any later, and n2 would count as having missed them.
    if (!hasSpock) deliver(insert(6001, 6010));
    expectExit(await finish(), 0, 'n2 has the last commits of the old primary');
    await waitUntil('n2', 'SELECT count(*) FROM t WHERE id > 6000', '10');
    expect(sql('n1b', 'SELECT slot_name FROM pg_replication_slots')).toBe(slot);
    expectExit(await verifyAndApprove(), 0, 'on n1 (5000 inserts)', /db1 +ok +2\/2 +- +2\/2/u);
  },
);

test('a replica that has everything but its slots is promoted without an alarm', {
  tags: ['exhaustive'],
}, async () => {
  const { sql, promote, finish, verify, cluster, waitUntil } =
    await startWithLaggingReplica('without slots');
  await promote();
  expectExit(await finish(), 0);
  sql('n1b', insert(1, 10));
  if (hasSpock) await waitUntil('n2', 'SELECT count(*) FROM t', '10');
  else sql('n2', insert(1, 10));
  expectExit(await verify(), 0, /db1 +ok/u);
  expect([...cluster.etcd.keys()].join()).not.toContain('plan-recovery/promotions');
});

test('rows that only the old primary had received from a provider are copied again', {
  tags: ['exhaustive'],
}, async () => {
  const { replicate, promote, finish, verifyAndApprove, waitUntil, sql } =
    await startWithLaggingReplica('without slots');
  await replicate('n2', insert(1, 10));
  const position = sql('n2', 'SELECT pg_current_wal_lsn()');
  if (hasSpock)
    await waitUntil(
      'n2',
      `SELECT confirmed_flush_lsn >= '${position}' FROM pg_replication_slots`,
      't',
    );
  await promote();
  await sleep(5000); // later commits count as still on their way
  expectExit(await finish(), 0);
  expect(sql('n1b', 'SELECT count(*) FROM t')).toBe('0');
  expectExit(await verifyAndApprove(), 0, 'on n1 (10 inserts)', /db1 +ok/u);
  expect(sql('n1b', 'SELECT count(*) FROM t')).toBe('10');
});

test.runIf(hasSpock)(
  'rows that a slot skips until it has a consistent snapshot are copied again',
  async () => {
    const { start, promote, finish, verifyAndApprove, sql } = await startWithLaggingReplica(
      'with slots',
      async ({ sql, stop, waitUntil, startLoad }) => {
        startLoad('n1', 'SELECT pg_current_xact_id(), pg_sleep(200);');
        await waitUntil('n1', 'SELECT count(backend_xid) FROM pg_stat_activity', '1');
        const position = sql('n1', 'SELECT pg_current_wal_lsn()');
        const hasMoved = `SELECT FROM pg_log_standby_snapshot(), spock.sync_event();
          SELECT restart_lsn > '${position}' FROM pg_replication_slots`;
        await waitUntil('n1', hasMoved, 't');
        stop('n2');
        sql('n1', insert(1, 10));
      },
    );
    await promote();
    await sleep(5000); // later commits count as still on their way
    start('n2');
    expectExit(await finish(), 0);
    expect(sql('n2', 'SELECT count(*) FROM t')).toBe('0');
    expectExit(await verifyAndApprove(), 0, 'on n2 (10 inserts)', /db1 +ok/u);
  },
);

test.skipIf(hasSpock)(
  'rows of a new primary that its slot has not delivered are copied again',
  { tags: ['exhaustive'] },
  async () => {
    const { start, stop, promote, finish, verifyAndApprove, sql, call } =
      await startWithLaggingReplica('without slots');
    const mayRepair = (nodes: string) =>
      call('remove-host-2', `require_promotions_finished db1 '${nodes}'`);
    stop('n2');
    await promote();
    expectExit(await finish(), 0);
    sql('n1b', insert(1, 10)); // the stand-in for Spock delivers nothing
    await sleep(5000); // later commits count as still on their way
    start('n2');
    expectExit(await mayRepair('["n1", "n2"]'), 75, 'n1 of database db1 has been promoted');
    expectExit(await mayRepair('["n1", "n3"]'), 0);
    expectExit(await finish(), 0);
    expectExit(await mayRepair('["n1", "n2"]'), 0);
    expectExit(await verifyAndApprove(), 0, 'on n2 (10 inserts)', /db1 +ok/u);
  },
);

test('a promoted replica skips the keys that its old primary may have used', {
  tags: ['exhaustive'],
}, async () => {
  const nodes = await startWithLaggingReplica('without slots');
  const { sql, promote, finish } = nodes;
  const expectListedBy = logWrites(nodes, 'n1b', 'n2');
  await promote();
  expectExit(await finish(), 0);
  expect(sql('n1b', "SELECT nextval('wide'), nextval('narrow'), nextval('unused')")).toBe(
    '10002|-11|1',
  );
  expectListedBy('promote', ['pg_terminate_backend', 'pg_drop_replication_slot', 'setval']);
});

test('the slot for a node that has been removed is dropped, so that it keeps no WAL', {
  tags: ['exhaustive'],
}, async () => {
  const { sql, stop, promote, finish, cluster } = await startWithLaggingReplica('without slots');
  stop('n2');
  await promote();
  expectExit(await finish(), 0);
  expect(sql('n1b', 'SELECT slot_name FROM pg_replication_slots')).toBe('plan_recovery_n2');
  cluster.database.spec.nodes.pop();
  expectExit(await finish(), 0);
  expect(sql('n1b', 'SELECT slot_name FROM pg_replication_slots')).toBe('');
});

test('an idle replica is ok after its primary has restarted, and one with commits of its own is not', {
  tags: ['exhaustive'],
}, async () => {
  const {
    sql,
    run,
    connectTo,
    replicate,
    start,
    stop,
    describe,
    verify,
    waitUntil,
    postgresDirectory,
  } = await startNodes('n1', 'n2');
  const source = `${connectTo('n1')} application_name=${idOf('n1b')}`;
  run('pg_basebackup', ['--no-sync', '-c', 'fast', '-RC', '-S', 'n1b', '-D', 'n1b', '-d', source]);
  start('n1b');
  await replicate('n2', `CREATE TABLE t (id int PRIMARY KEY); ${insert(1, 1)}`);
  stop('n1');
  start('n1');
  if (hasSpock)
    await waitUntil(
      'n1',
      'SELECT last_updated_ts > pg_postmaster_start_time() FROM spock.progress',
      't',
    );
  describe('n1', 'n1b', 'n2');
  const status = hasSpock ? 'ok' : 'AT RISK'; // only Spock copies slots to a replica
  expectExit(await verify(), 0, new RegExp(`db1 +${status} +2/2 +1/1 +2/2`, 'u'));

  sql('n1b', `SELECT pg_promote(); ${insert(2, 2)}`);
  stop('n1b');
  writeFileSync(join(postgresDirectory, 'n1b/standby.signal'), '');
  start('n1b');
  expectExit(await verify(), 75, 'has commits that its primary');
});

test.runIf(hasSpock)(
  'a subscriber that has crashed gets nothing twice from an old copy of its slot',
  async () => {
    const { sql, replicate, start, stop, promote, finish, waitUntil, postgresDirectory } =
      await startWithLaggingReplica('with slots');
    await replicate('n1', 'CREATE TABLE log (line int); INSERT INTO log VALUES (1)');
    stop('n2', 'immediate');
    sql('n1', 'INSERT INTO log VALUES (2)');
    stop('n1');
    await $({ cwd: postgresDirectory })`cp -a n1/pg_wal/. n1b/pg_wal`;
    start('n1');
    await promote();
    start('n2');
    const { output } = await finish();
    expect(output).not.toContain('WARNING');
    await waitUntil('n2', 'SELECT max(line) FROM log', '2');
    expect(sql('n2', 'SELECT count(*) FROM log')).toBe('2');
  },
);

test('a node whose primary was added after it can connect to itself again', {
  tags: ['exhaustive'],
}, async () => {
  const { sql, run, promote, finish, call, connectTo, postgresDirectory } =
    await startWithLaggingReplica('without slots');
  await promote();
  expectExit(await finish(), 0);
  const isOwn = 'if_id = (SELECT node_local_interface FROM spock.local_node)';
  sql('n1b', `UPDATE spock.node_interface SET if_dsn = '${connectTo('n1')}' WHERE ${isOwn}`);
  const getAddress = () => sql('n1b', `SELECT if_dsn FROM spock.node_interface WHERE ${isOwn}`);
  // These instances have sockets instead of host names.
  const connect = () =>
    run('psql', [
      '-XAtc',
      'SELECT 1',
      getAddress()
        .replace(`postgres-${idOf('n1b')}`, postgresDirectory)
        .replace('port=5432', 'port=5441'),
    ]);
  expect(connect).toThrow('failed');

  const result = await call(
    're-add-host-1',
    'update_spock_local_dsns db1; update_spock_local_dsns db1',
  );
  expectExit(result, 0);
  expect(result.output).not.toContain('WARNING');
  expect(getAddress()).toContain(
    `host=postgres-${idOf('n1b')},${postgresDirectory} port=5432,5431 `,
  );
  expect(connect()).toBe('1');
});

test('a parked slot that has lost its WAL is dropped, and stops no script', async () => {
  const { sql, call } = await startNodes('n1');
  sql(
    'n1',
    `SELECT pg_catalog.pg_create_logical_replication_slot('plan_recovery_n2', 'pgoutput');
    ALTER SYSTEM SET max_slot_wal_keep_size = 0; SELECT pg_reload_conf(), pg_sleep(0.5);
    SELECT pg_create_restore_point('x'), pg_switch_wal() FROM generate_series(1, 3); CHECKPOINT`,
  );
  expect(sql('n1', 'SELECT wal_status FROM pg_replication_slots')).toBe('lost');
  const unpark = `query_instance db1 ${idOf('n1')} app "$(sql_restore_slot_name peer=n2 slot=${slot})"`;
  expectExit(await call('promote', unpark), 0);
  expect(sql('n1', 'SELECT count(*) FROM pg_replication_slots')).toBe('0');
});

test('a replica whose slots Postgres synchronizes is refused before any of them is touched', async (context) => {
  const { sql, call, run, start, connectTo, describe } = await startNodes('n1', 'n2');
  context.skip(Number(sql('n1', 'SHOW server_version_num')) < 170_000, 'needs Postgres 17');
  const primary = connectTo('n1', 'postgres');
  run('pg_basebackup', ['-D', 'n1b', '-d', primary, '-RC', '-S', 'replica', '-c', 'fast']);
  start('n1b');
  describe('n1b', 'n2');
  sql(
    'n1',
    "SELECT pg_catalog.pg_create_logical_replication_slot('synced', 'pgoutput', failover => true)",
  );
  const sync = `SELECT pg_sync_replication_slots(); SELECT count(*) FROM pg_replication_slots WHERE synced`;
  // Postgres discards a copy that starts ahead of the primary's slot.
  const advanceAndSync = () => {
    sql('n1', 'SELECT pg_log_standby_snapshot()');
    sql('n1', "SELECT pg_replication_slot_advance('synced', pg_current_wal_lsn())");
    return sql('n1b', sync);
  };
  await expect.poll(advanceAndSync, { timeout: 300_000 }).toMatch(/1$/u);
  expectExit(
    await call(
      'promote',
      `rename_slots_before_promotion db1:n1 ${idOf('n1b')} true || echo refused`,
    ),
    0,
    /Postgres synchronizes them.*refused/su,
  );
  expect(sql('n1b', "SELECT count(*) FROM pg_replication_slots WHERE slot_name ~ 'plan'")).toBe(
    '0',
  );
});

test('a promotion waits for no synchronous standby, but says that applications do', {
  tags: ['exhaustive'],
}, async () => {
  const { replicate, sql, start, stop, call, cluster, postgresDirectory, waitUntil, describe } =
    await startNodes('n1', 'n2');
  await replicate('n1', 'CREATE TABLE t (id serial PRIMARY KEY)');
  sql('n1', "SELECT nextval('t_id_seq')");
  sql('n1', "ALTER SYSTEM SET synchronous_standby_names = 'lost'");
  stop('n1');
  await $({
    cwd: postgresDirectory,
  })`cp -a n1 n1b && touch n1b/standby.signal && rm -r n1b/pg_replslot/*`;
  start('n1b');
  await waitUntil(
    'n1b',
    "SELECT wait_event LIKE 'Recovery%' FROM pg_stat_activity WHERE backend_type = 'startup'",
    't',
  );
  describe('n1b', 'n2');
  expectExit(await call('promote', `rename_slots_before_promotion db1:n1 ${idOf('n1b')} true`), 0);
  cluster.etcd.set('/patroni/db1:n1/leader', idOf('n1b'));
  sql('n1b', 'SELECT pg_promote()');
  expectExit(
    await call('promote', 'finish_pending_promotions'),
    0,
    'commits on db1:n1 wait for a synchronous standby (lost)',
  );
  expect(sql('n1b', 'SHOW default_transaction_read_only')).toBe('off');
  expect(sql('n1b', 'SHOW synchronous_standby_names')).toBe('lost');
});

test('a replica is refused while a process that ignores SIGTERM holds one of its slots', async (context) => {
  const { sql, call, start, stop, describe, startLoad, waitUntil } =
    await startWithLaggingReplica('without slots');
  context.skip(Number(sql('n1', 'SHOW server_version_num')) < 160_000, 'needs Postgres 16');
  stop('n1', 'immediate');
  start('n1b');
  describe('n1b', 'n2');
  // Without a primary, this holds the slot for ever. Once stopped, it is like Spock's worker on a dead connection.
  startLoad('n1b', `SELECT pg_catalog.pg_create_logical_replication_slot('${slot}', 'pgoutput');`);
  await waitUntil('n1b', 'SELECT count(active_pid) FROM pg_replication_slots', '1');
  const holder = Number(sql('n1b', 'SELECT active_pid FROM pg_replication_slots'));
  const park = `rename_slots_before_promotion db1:n1 ${idOf('n1b')} true`;
  process.kill(holder, 'SIGSTOP');
  const refusal = await call('promote', `${park} || echo refused`);
  process.kill(holder, 'SIGCONT');
  expectExit(refusal, 0, /does not exit.*refused/su);
  expectExit(await call('promote', park), 0);
});

test('a node that refuses writes discards nothing that another node sends it', async () => {
  const { replicate, sql, call, waitUntil } = await startNodes('n1', 'n2');
  await replicate('n1', 'CREATE TABLE t (id int PRIMARY KEY)');
  // Like Spock's own log of resolved conflicts, this trigger fails in a read-only transaction.
  sql(
    'n1',
    `SET spock.enable_ddl_replication = off; CREATE SEQUENCE seen;
    CREATE FUNCTION count_row() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN PERFORM nextval('public.seen'); RETURN NEW; END $$;
    CREATE TRIGGER counts BEFORE INSERT ON t FOR EACH ROW EXECUTE FUNCTION count_row();
    ALTER TABLE t ENABLE REPLICA TRIGGER counts`,
  );
  expectExit(await call('promote', `set_read_only db1 ${idOf('n1')} on`), 0);
  await sleep(1500);
  sql('n2', 'INSERT INTO t VALUES (1)');
  await sleep(1500);
  expect(sql('n1', 'SELECT count(*) FROM spock.exception_log')).toBe('0');
  expect(sql('n1', "SELECT current_setting('spock.readonly', true)")).toBe('all');
  expectExit(await call('promote', `set_read_only db1 ${idOf('n1')} off`), 0);
  if (hasSpock) await waitUntil('n1', 'SELECT count(*) FROM t', '1');
});
