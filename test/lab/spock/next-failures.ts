// `ok` promises that the next ordinary failure loses nothing. These follow a recovery under load.

import { setTimeout as sleep } from 'node:timers/promises';
import { type Cluster, hostOf, waitHealthy } from '../cluster.ts';
import { until } from '../machines.ts';
import { lose, returnHosts } from '../stage.ts';
import { query, queryInstance, runInInstance, runTask } from './databases.ts';
import { type Incident, type Site, startIncident } from './incident.ts';
import { examineDatabase } from './oracle.ts';
import { database, listDatabases, listReplicas, type Replica } from './shapes.ts';

/** Returns what the oracle finds after each. */
export async function playNextFailures(site: Site, recoveryHost: string): Promise<string[]> {
  const incident = await startIncident(site, 'next-failures');
  const { cluster } = incident;
  const [first, second] = await listReplicas(cluster);
  if (first === undefined || second === undefined) throw new Error('two nodes need a replica');
  const failures = {
    'a switchover': () => switchOver(cluster, first),
    'an unplanned failover': () => failOver(incident, second),
    'the loss of the recovery host': () => loseRecoveryHost(incident, recoveryHost),
  };
  const findings: string[] = [];
  try {
    for (const [name, cause] of Object.entries(failures)) {
      await cause();
      await waitForReplicas(cluster);
      if ((await examine(incident, name)).length === 0) continue;
      // Spock can wait on a dead connection for a quarter of an hour. Rows that arrive without a repair were only late.
      await incident.attempt(recoveryHost, 'bash recover.sh --yes --no-repair');
      findings.push(...(await examine(incident, `${name} and recover.sh`)));
    }
  } finally {
    await incident.pauseWrites();
  }
  return findings;
}

async function examine(incident: Incident, event: string): Promise<readonly string[]> {
  const { cluster, databases, nodes, record, withoutWrites } = incident;
  const findings: string[] = [];
  await withoutWrites(async () => {
    for (const each of databases) {
      const commits = nodes
        .filter(({ id }) => id === each.id)
        .map(({ node, commits }) => [node.name, commits.map(({ id }) => id)] as const);
      const found = await examineDatabase(cluster, each, new Map(commits));
      await record(
        `oracle  | ${each.id} after ${event}: ${found.join('; ') || 'nothing is wrong'}`,
      );
      findings.push(...found.map((text) => `after ${event}: ${text}`));
    }
  });
  return findings;
}

/** Returns each primary to its node's first host, so that the gaps of successive incidents can be compared. */
export async function resetPrimaries(cluster: Cluster): Promise<void> {
  for (const replica of await listReplicas(cluster)) {
    if (replica.host !== replica.node.host_ids[0]) continue;
    await switchOver(cluster, replica);
    await waitForReplicas(cluster);
  }
}

async function switchOver(cluster: Cluster, { node }: Replica): Promise<void> {
  const path = `/v1/databases/${database.id}/nodes/${node.name}/switchover`;
  await runTask(cluster, database.id, 'POST', path, {});
}

/** Replication is asynchronous, so the power fails while no commit is in flight. */
async function cutPower({ stage, cluster, withoutWrites }: Incident, host: string): Promise<void> {
  await withoutWrites(() => lose(stage, cluster, [host]));
}

async function failOver(incident: Incident, { node, host }: Replica): Promise<void> {
  const { stage, cluster } = incident;
  const primaryHost = node.host_ids.find((id) => id !== host) ?? '';
  await cutPower(incident, primaryHost);
  await query(cluster, node, 'SELECT 1');
  await sleep(10_000);
  await returnHosts(stage, cluster, [primaryHost]);
}

/** A Patroni has to be able to start meanwhile, so each must know another etcd server. */
async function loseRecoveryHost(incident: Incident, recoveryHost: string): Promise<void> {
  const { stage, cluster, nodes } = incident;
  const others = cluster.hosts.filter(({ id, mode }) => mode === 'server' && id !== recoveryHost);
  await cutPower(incident, recoveryHost);
  for (const { id: databaseId, node } of nodes) {
    for (const host of node.host_ids.filter((id) => id !== recoveryHost)) {
      const instance = { databaseId, node: node.name, host };
      const read = ['grep', ':2379', '/opt/pgedge/configs/patroni.yaml'];
      const known = await runInInstance(cluster, instance, read);
      if (!others.some(({ machine }) => known.includes(`${machine.address}:`)))
        throw new Error(`the Patroni of ${databaseId}/${node.name} on ${host} knows only ${known}`);
      await query(cluster, node, 'SELECT 1');
    }
  }
  await sleep(10_000);
  await returnHosts(stage, cluster, [recoveryHost]);
}

async function waitForReplicas(cluster: Cluster): Promise<void> {
  await waitHealthy(cluster, hostOf(cluster, 'host-1'));
  const isFollowing =
    "SELECT NOT pg_is_in_recovery() OR EXISTS (SELECT FROM pg_stat_wal_receiver WHERE status = 'streaming')";
  for (const node of listDatabases(cluster).flatMap(({ nodes }) => nodes)) {
    for (const host of node.host_ids) {
      await until(`${node.name} on ${host} to stream`, 180, async () => {
        const [answer] = await queryInstance(cluster, node, host, isFollowing);
        return answer === 't' || sleep(1000, null);
      });
    }
  }
  await sleep(5000);
}
