// The ways in which hosts are lost. Each starts on a healthy cluster, whichever instances are its primaries by then.

import { copyFile } from 'node:fs/promises';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { type Cluster, hostOf } from '../cluster.ts';
import { copyIn, partition, rootOf, until } from '../machines.ts';
import { lose, replaceHost, returnHosts } from '../stage.ts';
import { changeMind } from './change-of-mind.ts';
import { withMemory } from './cluster.ts';
import {
  attemptScript,
  type Database,
  type DatabaseNode,
  ownImage,
  query,
  queryInstance,
  runInInstance,
  runScript,
  runTask,
  withBackups,
} from './databases.ts';
import { cancelCopy, crashCopy } from './faults.ts';
import type { Incident } from './incident.ts';
import { probeArchive } from './oracle.ts';
import { addLargeTable, ordinaryLoad } from './ordinary.ts';
import { partitionThenCutPower } from './partition.ts';
import { addBallast } from './promotion-times.ts';
import { hasRegions, regionalDatabases, survivingRegion } from './regions.ts';
import { serveSavedImages } from './registry.ts';
import { takeBackup } from './situations.ts';

/** The instance ids sort as their hosts do, so n1 starts with its replica first, and n2 with its primary. */
const n1 = { name: 'n1', port: 5432, host_ids: ['host-3', 'host-2'] };
const n2 = { name: 'n2', port: 5433, host_ids: ['host-1', 'host-3'] };
export const n3 = { name: 'n3', port: 5434, host_ids: ['host-2'] };
const swarm = { ...withBackups.orchestrator_opts.swarm, image: ownImage };
export const database: Database = {
  id: 'db1',
  nodes: [n1, n2, n3],
  spec: { ...withBackups, orchestrator_opts: { swarm } },
};

export const listDatabases = (cluster: Cluster): readonly Database[] =>
  hasRegions(cluster) ? regionalDatabases : [database];

/** What a shape has done to the cluster. */
export type Loss = {
  /** The options of the operator's first command. */
  readonly options: string;
  /** The hosts whose disks are gone. */
  readonly destroyed: readonly string[];
  /** The node that will come from the repository, instead of being copied from another. */
  readonly restored?: string;
  /** The surviving node that will be dumped and copied again, which costs it its local rows. */
  readonly rebuilt?: string;
};

export type Shape = {
  /** The page of the manual that recovers from it. */
  readonly recipe?: string;
  /** The survivor must have a replica, which the operator promotes without waiting for the other hosts. */
  readonly promotesReplica?: boolean;
  /** The operator interrupts the script while the new nodes are closed. */
  readonly isInterrupted?: boolean;
  /** What befalls the update that copies the new nodes. */
  readonly fault?: (incident: Incident, survivor: string, databaseId: string) => Promise<void>;
  readonly strike: (incident: Incident, survivor: string) => Promise<Loss>;
};

export const shapes: Readonly<Record<ShapeName, Shape>> = {
  return: { strike: cutPower, recipe: 'servers-return' },
  destroyed: { strike: destroyOthers, recipe: 'replacing-hosts' },
  lagging: { strike: loseWithLaggingReplica, promotesReplica: true },
  young: { strike: loseWithYoungReplica, promotesReplica: true },
  promoted: { strike: cutPowerWithMegabytes(100), promotesReplica: true },
  'promoted-large': { strike: cutPowerWithMegabytes(1000), promotesReplica: true },
  site: { strike: destroySite },
  second: { strike: cutPower },
  partition: { strike: cutPowerAfterPartition },
  diverged: { strike: destroyAheadOfSubscriber },
  migrated: { strike: destroyAfterMigration },
  interrupted: { strike: destroyOthers, isInterrupted: true },
  cancelled: { strike: destroyOthers, fault: cancelCopy },
  crashed: { strike: destroyOthers, fault: crashCopy },
  reconsidered: { strike: giveUpTooEarly },
  large: { strike: destroyWithLargeTable },
  together: { strike: returnTogether },
  'client-returns': { strike: cutPowerOfServersAndClient },
  'regions-return': { strike: cutPowerOfRegions },
  'regions-destroyed': { strike: destroyRegions },
};

/** `--all` takes these. */
export const basicShapes = ['return', 'destroyed', 'lagging', 'young', 'site', 'second'] as const;

/** Only those who name them get these. */
export const variations = [
  'partition',
  'diverged',
  'migrated',
  'interrupted',
  'cancelled',
  'crashed',
  'reconsidered',
  'large',
  'promoted',
  'promoted-large',
] as const;

export const regionalShapes = [
  'together',
  'client-returns',
  'regions-return',
  'regions-destroyed',
] as const;

export type ShapeName = (typeof basicShapes | typeof variations | typeof regionalShapes)[number];

/** By then, Swarm has noticed the loss, and nodes that have a replica are read-only. */
export const secondsToLogIn = 45;

const othersOf = ({ hosts }: Cluster, survivor: string): readonly string[] =>
  hosts.filter(({ id, mode }) => mode === 'server' && id !== survivor).map(({ id }) => id);

const listDistantHosts = ({ hosts }: Cluster): readonly string[] =>
  hosts.map(({ id }) => id).filter((id) => !survivingRegion.some((near) => near === id));

const instanceOf = ({ name }: DatabaseNode, host: string) => ({
  databaseId: database.id,
  node: name,
  host,
});

async function cutPower({ stage, cluster }: Incident, survivor: string): Promise<Loss> {
  const lost = othersOf(cluster, survivor);
  await lose(stage, cluster, lost);
  await sleep(secondsToLogIn * 1000);
  return { options: `--fenced ${lost.join()} --no-partition`, destroyed: [] };
}

/** No commit is in flight, so the old primary has none of its own. A partition is not ruled out, so its node is held. */
function cutPowerWithMegabytes(megabytes: number): Shape['strike'] {
  return async ({ stage, cluster, withoutWrites }, survivor) => {
    const lost = othersOf(cluster, survivor);
    await withoutWrites(async () => {
      await addBallast(cluster, await findReplicaOn(cluster, survivor), megabytes);
      await waitForQuietReplication(cluster);
      await lose(stage, cluster, lost);
    });
    await sleep(secondsToLogIn * 1000);
    return { options: `--fenced ${lost.join()}`, destroyed: [] };
  };
}

/** Waits until every replica and subscriber has confirmed all WAL that its primary had written before the call. */
async function waitForQuietReplication(cluster: Cluster): Promise<void> {
  for (const node of database.nodes) {
    const [end] = await query(cluster, node, 'SELECT pg_current_wal_lsn()');
    const sql = `SELECT bool_and(coalesce(flush_lsn >= '${end}', false)) FROM pg_stat_replication`;
    await until(`the replication from ${node.name} to catch up`, 600, async () => {
      const [hasCaughtUp] = await query(cluster, node, sql);
      return hasCaughtUp === 't' || sleep(2000, null);
    });
  }
}

async function cutPowerAfterPartition(incident: Incident, survivor: string): Promise<Loss> {
  const majority = othersOf(incident.cluster, survivor);
  await partitionThenCutPower(incident, survivor, majority);
  await sleep(secondsToLogIn * 1000);
  return { options: `--fenced ${majority.join()}`, destroyed: [] };
}

async function destroyOthers(incident: Incident, survivor: string): Promise<Loss> {
  const destroyed = othersOf(incident.cluster, survivor);
  await destroy(incident, destroyed);
  return {
    options: `--fenced ${destroyed.join()} --no-partition --replace ${destroyed.join()}`,
    destroyed,
  };
}

async function cutPowerOfRegions({ stage, cluster }: Incident, survivor: string): Promise<Loss> {
  await lose(stage, cluster, listDistantHosts(cluster));
  await sleep(secondsToLogIn * 1000);
  return {
    options: `--fenced ${othersOf(cluster, survivor).join()} --no-partition`,
    destroyed: [],
  };
}

/** The client has a primary whose replica survives. */
async function cutPowerOfServersAndClient(incident: Incident, survivor: string): Promise<Loss> {
  const [loss] = await Promise.all([
    cutPower(incident, survivor),
    lose(incident.stage, incident.cluster, [survivingRegion[1]]),
  ]);
  return loss;
}

async function destroyRegions(incident: Incident, survivor: string): Promise<Loss> {
  const { cluster } = incident;
  const destroyed = listDistantHosts(cluster);
  await destroy(incident, destroyed);
  return {
    options: `--fenced ${othersOf(cluster, survivor).join()} --no-partition --replace ${destroyed.join()}`,
    destroyed,
  };
}

/** All power comes back right after phase 4. */
async function returnTogether(incident: Incident, survivor: string): Promise<Loss> {
  const { stage, cluster, type } = incident;
  const { options } = await cutPowerOfRegions(incident, survivor);
  await type(survivor, `bash recover.sh ${options} --yes`);
  await returnHosts(stage, cluster, listDistantHosts(cluster));
  return { options: '', destroyed: [] };
}

/** Only one of the two hosts is destroyed, but the nodes of both are dropped. */
async function giveUpTooEarly(incident: Incident, survivor: string): Promise<Loss> {
  const lost = othersOf(incident.cluster, survivor);
  const [destroyed = '', found = ''] = lost;
  await lose(incident.stage, incident.cluster, [found]);
  await destroy(incident, [destroyed]);
  await changeMind(incident, survivor, lost, found);
  return { options: '', destroyed: lost };
}

/** n3 misses the last 150 commits of n2, which n1 has. Only host-2 survives that with both of them. */
async function destroyAheadOfSubscriber(
  incident: Incident,
  survivor: string,
  change = "UPDATE shop.customers SET note = 'changed' WHERE id % 100 = 7 AND note <> 'drift'",
): Promise<Loss> {
  const { cluster, record } = incident;
  await query(cluster, n3, "SELECT spock.sub_disable('sub_n2_n3', true)");
  await query(cluster, n2, change);
  await commitMany(incident, n2, 150);
  await record('n3 lacks at least 150 commits of n2');
  const loss = await destroyOthers(incident, survivor);
  await query(cluster, n3, "SELECT spock.sub_enable('sub_n2_n3', true)");
  return loss;
}

/** The commits that n3 misses begin with a migration. */
async function destroyAfterMigration(incident: Incident, survivor: string): Promise<Loss> {
  const migration = `ALTER TABLE shop.documents ADD added_${Date.now()} int`;
  return { ...(await destroyAheadOfSubscriber(incident, survivor, migration)), rebuilt: n3.name };
}

async function destroyWithLargeTable(incident: Incident, survivor: string): Promise<Loss> {
  const { cluster, record } = incident;
  await addLargeTable(cluster, database, 2000);
  const [size] = await query(cluster, n3, "SELECT pg_size_pretty(pg_database_size('app'))");
  await record(`n3 has ${size}`);
  return destroyOthers(incident, survivor);
}

/** These commits are acknowledged like those of the load, and have time to replicate. */
async function commitMany(
  { cluster, nodes }: Incident,
  node: DatabaseNode,
  count: number,
): Promise<void> {
  const ids = await runScript(cluster, node, `${ordinaryLoad};\n`.repeat(count));
  const commits = nodes.find((one) => one.node === node)?.commits;
  for (const id of ids.trim().split('\n')) commits?.push({ id, at: Date.now() });
  await sleep(3000);
}

/** The replica stops receiving, while the other nodes get 100 more commits of its primary. */
async function loseWithLaggingReplica(incident: Incident, survivor: string): Promise<Loss> {
  const { cluster, record } = incident;
  const node = await findReplicaOn(cluster, survivor);
  const [pid] = await queryInstance(
    cluster,
    node,
    survivor,
    'SELECT pid FROM pg_stat_wal_receiver',
  );
  const signal = (name: string) =>
    runInInstance(cluster, instanceOf(node, survivor), ['sh', '-c', `kill -${name} ${pid}`]);
  await signal('STOP');
  // Until the primary gives up on it, WAL still arrives in the socket's buffer.
  await until(`${node.name} to drop its replica`, 60, async () => {
    const sql =
      'SELECT 1 FROM pg_stat_replication JOIN pg_stat_activity USING (pid) WHERE datname IS NULL';
    return (await query(cluster, node, sql)).length === 0 || sleep(2000, null);
  });
  await commitMany(incident, node, 100);
  await record(`the replica of ${node.name} on ${survivor} lacks at least 100 commits`);
  const [loss] = await Promise.all([
    cutPower(incident, survivor),
    sleep(5000).then(() => signal('CONT')),
  ]);
  return loss;
}

/** Patroni copies the replica anew, and its primary is lost as soon as it streams. */
async function loseWithYoungReplica(incident: Incident, survivor: string): Promise<Loss> {
  const { cluster, record } = incident;
  const node = await findReplicaOn(cluster, survivor);
  const sql =
    "SELECT pg_postmaster_start_time() FROM pg_stat_wal_receiver WHERE status = 'streaming'";
  const [before] = await queryInstance(cluster, node, survivor, sql);
  // Patroni copies an instance afresh if it has no data.
  const wipe =
    'cd /opt/pgedge/data && pid=$(head -n 1 pgdata/postmaster.pid) && mv pgdata "wiped.$pid" && kill -QUIT "$pid"';
  await runInInstance(cluster, instanceOf(node, survivor), ['sh', '-c', wipe]);
  await until(`the new replica of ${node.name}`, 300, async () => {
    const started = (await attemptScript(cluster, node, sql, { hostId: survivor })).stdout.trim();
    return (started !== '' && started !== before) || sleep(1000, null);
  });
  const loss = await cutPower(incident, survivor);
  const countSlots = "SELECT count(*) FROM pg_replication_slots WHERE slot_type = 'logical'";
  const [slots] = await queryInstance(cluster, node, survivor, countSlots);
  await record(`the new replica of ${node.name} on ${survivor} has ${slots} of its 2 Spock slots`);
  return loss;
}

/** Only an archive and the pgBackRest repository remain, and the new machines have half the memory. The rows since the full backup are in archived WAL. */
async function destroySite(incident: Incident, recoveryHost: string): Promise<Loss> {
  const { cluster } = incident;
  const { machine } = hostOf(cluster, recoveryHost);
  // The Control Plane may refuse to back up a node that has a replica.
  const path = `/v1/databases/${database.id}/nodes/${n3.name}/backups`;
  await runTask(cluster, database.id, 'POST', path, { type: 'full' });
  const copy = join(cluster.network.state.directory, 'backup.tar');
  await copyFile(join(rootOf(machine), await takeBackup(incident, recoveryHost)), copy);
  const [failure] = await probeArchive(cluster, n3);
  if (failure !== undefined) throw new Error(failure);

  const others = othersOf(cluster, recoveryHost).join();
  const destroyed = cluster.hosts.map(({ id }) => id);
  Object.assign(cluster.network.files ?? {}, withMemory(1));
  await destroy(incident, destroyed);
  await copyIn(machine, copy, '/root/backup.tar');
  const options = `--from /root/backup.tar --fenced ${others} --replace ${others}`;
  return { options, destroyed, restored: n3.name };
}

/**
 * Puts empty machines in the place of these hosts. They stay off the network until the operator gets there, because a
 * refused connection costs no time, and a destroyed host's silence does.
 */
async function destroy(
  { stage, cluster, bundle, directory }: Incident,
  hosts: readonly string[],
): Promise<void> {
  await lose(stage, cluster, hosts);
  const loggedIn = sleep(hosts.length < cluster.hosts.length ? secondsToLogIn * 1000 : 0);
  for (const host of hosts) {
    await replaceHost(stage, cluster, host, bundle);
    await serveSavedImages(hostOf(cluster, host).machine, directory);
    await partition(hostOf(cluster, host).machine);
  }
  await loggedIn;
}

export type Replica = { readonly node: DatabaseNode; readonly host: string };

export async function listReplicas(cluster: Cluster): Promise<readonly Replica[]> {
  const replicas: Replica[] = [];
  for (const node of listDatabases(cluster).flatMap(({ nodes }) => nodes)) {
    for (const host of node.host_ids) {
      const [answer] = await queryInstance(cluster, node, host, 'SELECT pg_is_in_recovery()');
      if (answer === 't') replicas.push({ node, host });
    }
  }
  return replicas;
}

async function findReplicaOn(cluster: Cluster, hostId: string): Promise<DatabaseNode> {
  const replica = (await listReplicas(cluster)).find(({ host }) => host === hostId);
  if (replica === undefined) throw new Error(`${hostId} has no replica`);
  return replica.node;
}
