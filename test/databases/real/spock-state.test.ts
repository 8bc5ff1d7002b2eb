// @module-tag slow

import { expect, test } from 'vitest';
import { setHostState } from '../cluster.ts';
import { expectExit } from '../host.ts';
import { describeResources } from '../postgres.ts';
import { hasSpock, startNodes } from './nodes.ts';

/** n1 publishes the sequence of tickets. */
async function startTickets() {
  const nodes = await startNodes('n1', 'n2');
  const { sql, replicate, call } = nodes;
  await replicate('n1', 'CREATE TABLE tickets (id bigserial PRIMARY KEY)');
  sql('n1', "SELECT setval('tickets_id_seq', 5000)");
  sql('n1', "SELECT spock.repset_add_seq('default', 'tickets_id_seq', true)");
  await replicate('n1', 'SELECT 1');
  return {
    ...nodes,
    backUp: async () => expectExit(await call('snapshot', 'save_metadata_of_databases'), 0),
    complete: (node: string) => call('re-add-host-1', `complete_node db1 ${node}`),
    positionOn: (node: 'n1' | 'n2') => Number(sql(node, 'SELECT last_value FROM tickets_id_seq')),
  };
}

test('a rebuilt node publishes its sequence again, from past the keys that another node has used since', {
  tags: ['exhaustive'],
}, async () => {
  const { sql, replicate, rebuild, verify, backUp, complete, positionOn } = await startTickets();
  await backUp();
  await rebuild('n1');
  sql('n2', "SELECT setval('tickets_id_seq', 90000)");
  expectExit(await complete('n1'), 0);
  expect(sql('n1', 'SELECT set_seqoid FROM spock.replication_set_seq')).toBe('tickets_id_seq');
  expect(positionOn('n1')).toBe(1_090_001);
  await replicate('n1', 'SELECT 1');
  expect(positionOn('n2')).toBeGreaterThanOrEqual(hasSpock ? 1_090_001 : 90_000);
  expectExit(await verify(), 0, /db1 +ok/u);
});

test('a rebuilt subscriber continues after the published sequence, and what cannot be restored is a finding', {
  tags: ['exhaustive'],
}, async () => {
  const { sql, rebuild, verify, backUp, complete, positionOn } = await startTickets();
  sql(
    'n2',
    `UPDATE spock.node SET location = 'Paris' WHERE node_name = 'n2';
    UPDATE spock.subscription SET sub_replication_sets = '{default,ddl_sql}';
    SELECT pg_catalog.pg_create_logical_replication_slot('warehouse', 'pgoutput')`,
  );
  sql('n1', "UPDATE spock.subscription SET sub_apply_delay = '1 s'");
  await backUp();
  await rebuild('n2');
  expectExit(await complete('n2'), 0);
  expect(positionOn('n2')).toBeGreaterThan(5000);
  expect(sql('n2', 'TABLE spock.replication_set_seq')).toBe('');
  expectExit(
    await verify(),
    0,
    /db1 +REPAIR/u,
    'n1 no longer has the option apply_delay = 00:00:01 in its subscription to n2',
    'n2 no longer has the location Paris of its Spock node',
    'n2 no longer has the logical replication slot warehouse',
    'n2 now subscribes to the set default_insert_only of n1',
  );
});

test('without a backup, a sequence that is no longer published is a finding', {
  tags: ['exhaustive'],
}, async () => {
  const { sql, rebuild, complete } = await startTickets();
  const message = '{"schema_name": "public", "sequence_name": "tickets_id_seq"}';
  if (!hasSpock) sql('n2', `INSERT INTO spock.queue VALUES ('S', '${message}')`);
  await rebuild('n1');
  expectExit(await complete('n1'), 0, 'no node replicates the sequence public.tickets_id_seq');
});

test('a database without Spock is restored, opened and verified without a rejected statement', {
  tags: ['exhaustive'],
}, async () => {
  const { cluster, sql, runScript, verify, loseInstanceData } = await startNodes('n2');
  const { hosts, database } = cluster;
  sql(
    'n2',
    'SET spock.enable_ddl_replication = off; DROP EXTENSION IF EXISTS spock CASCADE; DROP SCHEMA IF EXISTS spock CASCADE',
  );
  delete database.spec.spock_version;
  Object.assign(database.instances[0] ?? {}, { postgres: { role: 'primary' } });
  database.spec.backup_config = { repositories: [{ id: 'main', type: 's3', s3_bucket: 'b' }] };
  const resources = describeResources(database);
  setHostState(cluster, 'host-2', 'unreachable');
  loseInstanceData();
  expectExit(await runScript('remove-host-2', '--apply', '--restore-database', 'db1'), 0);
  cluster.hosts = hosts;
  setHostState(cluster, 'host-2', 'healthy');
  cluster.etcd.set('/resource_state/db1', resources);
  expectExit(await runScript('re-add-host-1', '--all', '--apply', '--no-verification'), 0);
  expect(JSON.stringify(database.spec.nodes)).not.toContain('all all all reject');
  // This Postgres archives nothing. Verification also fails if Postgres has rejected any statement so far.
  for (const spec of [database.spec, ...database.spec.nodes]) delete spec.backup_config;
  expectExit(await verify(), 0, /db1 +ok/u);
});

test('a statement that Postgres rejects is reported with its reason, and never as silence or as no sign', async () => {
  const { sql, callDespiteRejections, runScript } = await startNodes('n1', 'n2');
  sql('n2', 'SET spock.enable_ddl_replication = off; ALTER TABLE spock.pii RENAME TO gone');
  const reason = 'db1-n2-n2 has rejected a statement (relation "spock.pii" does not exist)';
  const completion = await callDespiteRejections('re-add-host-1', 'complete_node db1 n2');
  expectExit(completion, 75, `waiting for the primaries of db1: ${reason}`);
  const repair = await runScript('repair');
  expectExit(repair, 75, reason);
  expect(repair.output).not.toContain('no sign');
  const verification = await callDespiteRejections('verify', 'verify_databases');
  expectExit(verification, 75, /db1 +NOT VERIFIED/u, reason);
});
