// @module-tag slow

import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { $ } from 'zx';
import { expectExit } from '../host.ts';
import { startNodes } from './nodes.ts';

const script = readFileSync(
  'templates/functions/18-restoration/prepare-replication-sets.sql',
  'utf8',
);

test('after a restore, the Control Plane reads no partition twice, and row filters as SQL', async () => {
  const { sql, replicate } = await startNodes('n1');
  await replicate(
    'n1',
    `CREATE TABLE events (day int PRIMARY KEY) PARTITION BY RANGE (day);
    CREATE TABLE events_1 PARTITION OF events FOR VALUES FROM (0) TO (10);
    CREATE TABLE offers (id int PRIMARY KEY);`,
  );
  sql(
    'n1',
    `SELECT spock.repset_create('own');
    SELECT spock.repset_add_table('own', 'events_1');
    SELECT spock.repset_add_table('own', 'offers', row_filter => 'id > 5');
    ${script}`,
  );
  const sets = sql(
    'n1',
    `SELECT set_name, set_reloid::text, set_row_filter::text
    FROM spock.replication_set_table JOIN spock.replication_set USING (set_id) ORDER BY 1, 2`,
  );
  expect(sets.split('\n')).toEqual([
    'default|events|',
    'default|offers|',
    'own|events_1|',
    'own|offers|(id > 5)',
  ]);
});

test('an empty transaction is one that logical decoding sends', async () => {
  const { call, sql } = await startNodes('n1');
  sql('n1', "SELECT pg_catalog.pg_create_logical_replication_slot('slot', 'pgoutput')");
  const commit = 'ask_instance db1 db1-n1-n1 app "$SQL_COMMIT_EMPTY_TRANSACTION"';
  expectExit(await call('re-add-host-1', commit), 0, /"0\/\w+"/u);
  const changes = `SELECT string_agg(chr(get_byte(data, 0)), '') FROM pg_logical_slot_peek_binary_changes(
    'slot', NULL, NULL, 'proto_version', '1', 'publication_names', 'none', 'messages', 'true')`;
  expect(sql('n1', changes)).toBe('BMC'); // begin, message, commit
});

test('an instance reports its size, its free disk space and its rate of WAL', async () => {
  const { call, cluster } = await startNodes('n1');
  Object.assign(cluster.database.instances[0] ?? {}, { postgres: { role: 'primary' } });
  const result = await call('re-add-host-1', 'load_databases; get_disk_usage db1');
  expectExit(result, 0, /"size":\d{8}/u, /"free":\d{7}/u, /"wal_rate":\d/u);
});

test.each([
  ['a certificate', 'hostssl all pgedge all cert\nlocal app all reject'],
  ['the socket', 'host all all all reject'],
])("the restore's script needs no trusted address, and logs in by %s", async (_way, rules) => {
  const { sql, call, stop, start, postgresDirectory } = await startNodes('n1');
  await $({ cwd: join(postgresDirectory, 'n1'), quiet: true })`
    openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=pgedge -keyout superuser.key -out superuser.crt
    chown --reference . superuser.*
    printf '%s\nlocal all all trust\n' ${rules} >pg_hba.conf`;
  const certificate = join(postgresDirectory, 'n1', 'superuser');
  sql(
    'n1',
    `ALTER SYSTEM SET listen_addresses = localhost; ALTER SYSTEM SET ssl = on;
    ALTER SYSTEM SET ssl_ca_file = '${certificate}.crt'; ALTER SYSTEM SET ssl_cert_file = '${certificate}.crt';
    ALTER SYSTEM SET ssl_key_file = '${certificate}.key'`,
  );
  stop('n1');
  start('n1');
  const statements = `sql_set_statements database=app statements='CREATE ROLE reached;'; echo ';'; echo "$SQL_RUN_IN_DATABASE"`;
  expectExit(
    await call('re-add-host-1', `query_instance db1 db1-n1-n1 postgres "$(${statements})"`),
    0,
  );
  expect(sql('n1', "SELECT to_regrole('reached')", 'postgres')).toBe('reached');
});
