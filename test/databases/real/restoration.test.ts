// @module-tag slow

import { readFileSync } from 'node:fs';
import { expect, test } from 'vitest';
import { expectExit } from '../host.ts';
import { startNodes } from './nodes.ts';

const script = readFileSync(
  'templates/functions/13-replacement/prepare-replication-sets.sql',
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

test('an instance reports its size, its free disk space and its rate of WAL', async () => {
  const { call, cluster } = await startNodes('n1');
  Object.assign(cluster.database.instances[0] ?? {}, { postgres: { role: 'primary' } });
  const result = await call('re-add-host-1', 'load_databases; get_disk_usage db1');
  expectExit(result, 0, /"size":\d{8}/u, /"free":\d{7}/u, /"wal_rate":\d/u);
}, 240_000);
