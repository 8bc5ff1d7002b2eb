// pgbench's own transaction as a second load. Each node writes tables of its own, so that no two updates conflict.

import { setTimeout as sleep } from 'node:timers/promises';
import type { Cluster } from '../cluster.ts';
import { must, outside, until } from '../machines.ts';
import {
  clientEnvironment,
  type Database,
  type DatabaseNode,
  formatConnection,
  query,
} from './databases.ts';
import type { Writer } from './writer.ts';

const transactionsPerSecond = 50;

const schemaOf = ({ name }: DatabaseNode): string => `pgbench_${name}`;

function runPgbench(cluster: Cluster, node: DatabaseNode, options: readonly string[]) {
  const env = { ...clientEnvironment, PGOPTIONS: `-c search_path=${schemaOf(node)}` };
  const argv = ['pgbench', ...options, formatConnection(cluster, node)];
  return outside(cluster.network, argv, { env, timeout: 300 });
}

/** Gives each node its 100,000 accounts, unless it has them, and waits until all nodes have all of them. */
export async function initializePgbench(cluster: Cluster, { nodes }: Database): Promise<void> {
  for (const node of nodes) {
    const schema = schemaOf(node);
    if ((await query(cluster, node, `SELECT to_regnamespace('${schema}')`)).length > 0) continue;
    await query(cluster, node, `CREATE SCHEMA ${schema}`);
    // Spock replicates updates only of tables that have their primary key.
    await must(runPgbench(cluster, node, ['--initialize', '--init-steps=tpG']));
    for (const peer of nodes) {
      await until(`${schema} on ${peer.name}`, 300, async () => {
        await sleep(2000);
        const sql = `SELECT 1 FROM ${schema}.pgbench_accounts LIMIT 1`;
        return (await query(cluster, peer, sql).catch(() => [])).length > 0 || null;
      });
    }
  }
}

/** pgbench exits on the first error, so it runs in short rounds. */
export function startPgbench(cluster: Cluster, node: DatabaseNode): Writer {
  const options = ['--no-vacuum', '--client=2', `--rate=${transactionsPerSecond}`, '--time=5'];
  let running = true;
  const finished = (async () => {
    while (running) {
      const { status } = await runPgbench(cluster, node, options);
      if (status !== 0) await sleep(500);
    }
  })();
  const stop = (): Promise<void> => {
    running = false;
    return finished;
  };
  return { stop };
}
