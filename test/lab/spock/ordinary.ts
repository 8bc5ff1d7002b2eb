// Fills a database with an ordinary application's schema and rows, and repairs it between incidents.

import { readFile } from 'node:fs/promises';
import { setTimeout as sleep } from 'node:timers/promises';
import type { Cluster } from '../cluster.ts';
import { until } from '../machines.ts';
import {
  createEmptyDatabase,
  type Database,
  type DatabaseNode,
  query,
  runScript,
} from './databases.ts';

/** One transaction of inserts, updates and deletes. */
export const ordinaryLoad = 'SELECT shop.do_business()';

export const readSql = (name: string): Promise<string> =>
  readFile(new URL(name, import.meta.url), 'utf8');

/** Creates a database with the ordinary schema. One that adopts existing data is left as it is. */
export async function createDatabase(cluster: Cluster, database: Database): Promise<void> {
  await createEmptyDatabase(cluster, database);
  const { nodes } = database;
  const [first] = nodes;
  if (first === undefined || (await hasSchema(cluster, first))) return;
  for (const node of nodes) await waitForSubscribers(cluster, database, node);
  await runScript(cluster, first, await readSql('schema.sql'));
  for (const node of nodes) {
    await until(`the schema on ${node.name}`, 60, async () =>
      (await hasSchema(cluster, node)) ? true : sleep(1000, null),
    );
  }
  await setUpNodes(cluster, database);
  await runOnEveryNode(cluster, database, 'rows.sql');
  await addEarlierWal(cluster, database);
}

export const addEarlierWal = (cluster: Cluster, database: Database): Promise<void> =>
  runOnEveryNode(cluster, database, 'earlier-wal.sql');

/** Each node makes the same rows for itself, which is much quicker than replicating them. */
export async function addLargeTable(
  cluster: Cluster,
  { nodes }: Database,
  megabytes: number,
): Promise<void> {
  const sql = await readSql('large-rows.sql');
  for (let batch = 0; batch < megabytes / 100; batch++) {
    await Promise.all(
      nodes.map((node) => runScript(cluster, node, `\\set batch ${batch}\n${sql}`)),
    );
  }
}

/** Gives every node the first one's replicated rows, and its own settings back. */
export async function makeNodesEqual(cluster: Cluster, database: Database): Promise<void> {
  const [source, ...others] = database.nodes;
  if (source === undefined) return;
  const statements = await runScript(cluster, source, await readSql('copy-rows.sql'));
  for (const node of others) await runScript(cluster, node, statements);
  await setUpNodes(cluster, database);
}

async function setUpNodes(cluster: Cluster, database: Database): Promise<void> {
  await runOnEveryNode(cluster, database, 'node.sql');
  await runOnEveryNode(cluster, database, 'subscribe.sql');
}

async function runOnEveryNode(cluster: Cluster, { nodes }: Database, file: string): Promise<void> {
  for (const node of nodes) await runScript(cluster, node, await readSql(file));
}

/** `writes` is the last table that schema.sql creates. */
const hasSchema = async (cluster: Cluster, node: DatabaseNode): Promise<boolean> =>
  (await query(cluster, node, "SELECT to_regclass('public.writes')")).length > 0;

/** Right after a database is created, DDL may not replicate yet. */
async function waitForSubscribers(
  cluster: Cluster,
  { nodes }: Database,
  node: DatabaseNode,
): Promise<void> {
  const sql = "SELECT 1 FROM pg_replication_slots WHERE plugin = 'spock_output' AND active";
  await until(`the subscribers of ${node.name}`, 120, async () =>
    (await query(cluster, node, sql)).length === nodes.length - 1 ? true : sleep(1000, null),
  );
}
