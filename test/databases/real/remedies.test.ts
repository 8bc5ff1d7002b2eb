// @module-tag slow
// A finding names its cause, and its remedy ends it: each is applied as printed, and the database is verified again.

import { readFileSync, writeFileSync } from 'node:fs';
import { expect, test } from 'vitest';
import { expectExit } from '../host.ts';
import { hasSpock, idOf, startNodes } from './nodes.ts';

const ok = /db1 +ok .* nothing$/mu;
const reload = 'SELECT pg_reload_conf(), pg_sleep(0.5)';
const reconnect = `${reload}; SELECT pg_terminate_backend(pid, 5000) FROM pg_stat_replication`;
const slot = 'spk_app_n1_sub_n1_n2';

async function startDatabase() {
  const nodes = await startNodes('n1', 'n2');
  await nodes.replicate('n1', 'CREATE TABLE t (id int PRIMARY KEY)');

  async function expectRemedy(finding: RegExp, afterwards = ok): Promise<void> {
    const { output } = await nodes.verify();
    expect(output).toMatch(finding);
    nodes.followAdvice(output);
    expectExit(await nodes.verify(), 0, afterwards);
  }

  function addReplica(settings = ''): void {
    const source = `${nodes.connectTo('n1')} application_name=${idOf('n1b')}`;
    nodes.run('pg_basebackup', ['-NRC', '-c', 'fast', '-S', 'n1b', '-D', 'n1b', '-d', source]);
    writeFileSync(`${nodes.postgresDirectory}/n1b/postgresql.conf`, `\n${settings}`, { flag: 'a' });
    nodes.start('n1b');
    nodes.describe('n1', 'n1b', 'n2');
  }
  return { ...nodes, expectRemedy, addReplica };
}

test.runIf(hasSpock)('after ok, a failover to a new replica skips no row', async () => {
  const { addReplica, verify, stop, sql, waitUntil } = await startDatabase();
  addReplica();
  expectExit(await verify(), 0, ok);
  stop('n1', 'immediate');
  sql('n1b', 'SELECT pg_promote(); INSERT INTO t VALUES (1); INSERT INTO t VALUES (2)');
  await waitUntil('n2', 'SELECT count(*) FROM t', '2');
});

test.runIf(hasSpock)('a replica that copies no slots', async () => {
  const { addReplica, expectRemedy } = await startDatabase();
  addReplica('hot_standby_feedback = off');
  await expectRemedy(/AT RISK .* a failover to db1-n1-n1b would skip rows.*hot_standby_feedback/u);
});

test.runIf(hasSpock)('a replica whose replay is paused', async () => {
  const { addReplica, expectRemedy, sql } = await startDatabase();
  addReplica();
  sql('n1b', 'SELECT pg_wal_replay_pause()');
  await expectRemedy(/BROKEN .* has paused its replay/u);
});

test.runIf(hasSpock)("a lost standby's slot that holds back replication", async () => {
  const { expectRemedy, sql, waitUntil } = await startDatabase();
  sql(
    'n1',
    `SELECT pg_create_physical_replication_slot('lost', true);
    ALTER SYSTEM SET spock.pg_standby_slot_names = 'lost'; ${reconnect}; INSERT INTO t VALUES (1)`,
  );
  await expectRemedy(/BROKEN .* slot lost, which spock.pg_standby_slot_names names on n1/u);
  await waitUntil('n2', 'SELECT count(*) FROM t', '1');
});

test.runIf(hasSpock)('a lost standby is not blamed if Spock does not wait for it', async () => {
  const { sql } = await startDatabase();
  const readiness = readFileSync(
    'templates/functions/16-verification/instance-readiness.sql',
    'utf8',
  );
  const getAwaited = (minimum: number) =>
    sql(
      'n1',
      `ALTER SYSTEM SET spock.standby_slots_min_confirmed = ${minimum}; ${reconnect};\n${readiness}`,
    );
  sql('n1', "ALTER SYSTEM SET spock.pg_standby_slot_names = 'lost'");
  expect(getAwaited(1)).toContain('"absent": "lost"');
  expect(getAwaited(0)).toContain('"awaited_slots": null');
});

test.runIf(hasSpock).each([
  [
    'exception_behaviour = sub_disable',
    /BROKEN .* has stopped at a transaction that n2 cannot apply/u,
  ],
  ['exception_behaviour = transdiscard', /n2 has discarded transactions/u],
  ['exception_behaviour = discard', /n2 has discarded transactions/u],
  ['exception_logging = discard', /n2 has discarded transactions/u],
])('a transaction that fails with %s', async (setting, finding) => {
  const { expectRemedy, sql } = await startDatabase();
  sql('n2', `ALTER SYSTEM SET spock.${setting}; ${reload}`);
  sql(
    'n1',
    `BEGIN; SELECT spock.repair_mode(true); INSERT INTO t VALUES (1); COMMIT;
    BEGIN; INSERT INTO t VALUES (2); UPDATE t SET id = 1 WHERE id = 1; COMMIT`,
  );
  await expectRemedy(finding);
  expect(sql('n2', 'SELECT count(*) FROM t')).toBe('2');
});

test.runIf(hasSpock)('discards that are not logged', async () => {
  const { expectRemedy, sql } = await startDatabase();
  sql('n2', `ALTER SYSTEM SET spock.exception_logging = 'none'; ${reload}`);
  await expectRemedy(/does not log what/u, /^(?!.*does not log).*REPAIR .* without logging/su);
});

test.each([
  ['a disabled subscription', "SELECT spock.sub_disable('sub_n2_n1', true)", /is disabled/u],
  ['a read-only node', 'ALTER SYSTEM SET default_transaction_read_only = on', /refuses writes/u],
  [
    'a slot without a subscriber',
    `SELECT pg_copy_logical_replication_slot('${slot}', 'spk_old')`,
    /retains WAL/u,
  ],
])('%s', async (_, damage, finding) => {
  const { expectRemedy, sql } = await startDatabase();
  sql('n1', damage);
  await expectRemedy(finding);
});

test('a Patroni that lacks an etcd server', { tags: ['exhaustive'] }, async () => {
  const { verify, runScript, cluster, postgresDirectory } = await startDatabase();
  const file = `${postgresDirectory}/n2/configs/patroni.yaml`;
  const complete = readFileSync(file, 'utf8');
  writeFileSync(file, complete.replace('  - host-3:2379\n', ''));
  expectExit(
    await verify(),
    0,
    /AT RISK .* etcd member host-3: run bash recover.sh --database db1/u,
  );
  cluster.onRequest = (request) => request.startsWith('POST') && writeFileSync(file, complete);
  expectExit(await runScript('re-add-host-1', '--apply', '--database', 'db1'), 0, ok);
});

test('a copy that waits for an open transaction names its session', {
  tags: ['exhaustive'],
}, async () => {
  const { startLoad, waitUntil, sql, call, cluster } = await startDatabase();
  startLoad('n1', 'INSERT INTO t VALUES (1); SELECT pg_sleep(300);');
  const session = "FROM pg_stat_activity WHERE wait_event = 'PgSleep'";
  await waitUntil('n1', `SELECT count(*) ${session}`, '1');
  startLoad('n1', "SELECT pg_catalog.pg_create_logical_replication_slot('new', 'pgoutput');");
  await waitUntil('n1', 'SELECT count(*) FROM pg_locks WHERE NOT granted', '1');
  cluster.task = { status: 'running' };
  const wait = `sleep() { echo "$(($(get_uptime) + 900))" >"$DATA_DIR/clock"; }
    load_databases; wait_for_task 'the copy' /v1/databases/db1/tasks/t db1`;
  const pid = sql('n1', `SELECT pid ${session}`);
  expectExit(
    await call('re-add-host-2', wait),
    75,
    `until you end the transaction of session ${pid} `,
  );
});

test('a delayed replica says so, and is promoted only by its name', {
  tags: ['exhaustive'],
}, async () => {
  const { addReplica, sql, waitUntil, stop, call } = await startDatabase();
  addReplica("recovery_min_apply_delay = '8h'");
  sql('n1', 'INSERT INTO t VALUES (1)');
  await waitUntil(
    'n1b',
    "SELECT count(*) FROM pg_stat_activity WHERE wait_event = 'RecoveryApplyDelay'",
    '1',
  );
  stop('n1', 'immediate');
  const instances = [{ id: idOf('n1b'), host: 'host-1', is_registered: true }];
  const node = JSON.stringify({ scope: 'db1:n1', database: 'db1', fenced: [], instances });
  const assess = `get_held_node() { echo '${node}'; }; report_promotion_decision "$(decide_held_node_promotion db1:n1)"`;
  expectExit(await call('promote', assess), 0, 'delayed by recovery_min_apply_delay');
  expectExit(await call('promote', `OPTIONS[--promote]=${idOf('n1b')}; ${assess}`), 0, 'Promoting');
});

test('Spock 6 is refused by its version', async () => {
  const { sql, call } = await startNodes('n1', 'n2');
  const extension = hasSpock ? 'spock' : 'plpgsql';
  sql(
    'n1',
    `UPDATE pg_extension SET extname = 'spock', extversion = '6.0.0' WHERE extname = '${extension}'`,
  );
  const result = await call(
    'promote',
    `rename_slots_before_promotion db1:n1 ${idOf('n1')} true || echo refused`,
  );
  expectExit(result, 0, /because it runs Spock 6.0.0.*refused/su);
  expect(sql('n1', 'SELECT slot_name FROM pg_replication_slots')).toBe(slot);
});
