// A PostgreSQL primary and replica under Patroni, with the leader lock in the Control Plane's etcd.

import assert from 'node:assert/strict';
import { readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { type Cluster, etcdctl, type Host, hostOf, mustAnswer } from '../cluster.ts';
import { createDatabaseWithNodes } from '../database-records.ts';
import { attempt, outside, type Ran, rootOf, run, until } from '../machines.ts';
import { clientEnvironment } from '../spock/databases.ts';
import { issueCertificates } from './certificates.ts';
import { deployInstance } from './deploy.ts';
import { packImage } from './image.ts';
import type { Software } from './install.ts';
import {
  buildResourceState,
  databaseId,
  folderOf,
  type Instance,
  patroniPort,
  port,
} from './layout.ts';

export type Pair = {
  readonly cluster: Cluster;
  readonly software: Software;
  readonly instances: readonly Instance[];
};

/** What one probe at an instance showed. */
export type InstanceState = 'writable' | 'read-only' | 'silent';

/** Starts a database on two hosts, and waits until the first is its primary and the second streams. */
export async function createPair(
  cluster: Cluster,
  software: Software,
  hosts: readonly Host[],
): Promise<Pair> {
  const { directory } = cluster.network.state;
  const addresses = hosts.map(({ machine }) => machine.address);
  const parts = {
    software,
    image: await packImage(software, directory),
    certificates: await issueCertificates(directory, addresses),
  };
  const pair = { cluster, software, instances: await registerInstances(cluster, hosts) };
  const [primary, replica] = pair.instances;
  assert(primary !== undefined && replica !== undefined, 'a pair needs two hosts');
  try {
    await deployInstance(cluster, primary, parts);
    await createApplicationDatabase(primary);
    await deployInstance(cluster, replica, parts);
    await until('a streaming replica', 120, async () => {
      const { stdout } = await psql(
        pair,
        [replica],
        'any',
        'select status from pg_stat_wal_receiver',
      );
      return stdout.trim() === 'streaming' || null;
    });
  } catch (error) {
    throw new Error(
      [String(error), ...(await Promise.all(pair.instances.map(readLastLogs)))].join('\n'),
    );
  }
  return pair;
}

/** Tells the stand-in about the database. A real Control Plane would deploy instances of its own. */
async function registerInstances(
  cluster: Cluster,
  hosts: readonly Host[],
): Promise<readonly Instance[]> {
  if (cluster.controlPlane.name !== 'stand-in') {
    return hosts.map((host) => ({ id: `${databaseId}-n1-${host.id}`, host }));
  }
  const server = hostOf(cluster, 'host-1');
  await createDatabaseWithNodes(cluster, databaseId, [
    { name: 'n1', host_ids: hosts.map(({ id }) => id) },
  ]);
  const database = (await mustAnswer(
    cluster,
    server,
    'GET',
    `/v1/databases/${databaseId}`,
    [200],
  )) as {
    readonly instances: readonly { readonly id: string; readonly host_id: string }[];
  };
  const instances = hosts.flatMap((host) =>
    database.instances.filter(({ host_id }) => host_id === host.id).map(({ id }) => ({ id, host })),
  );
  const stdin = buildResourceState(instances, clientEnvironment.PGDATABASE);
  const { status, stderr } = await etcdctl(server, ['put', `/resource_state/${databaseId}`], {
    stdin,
  });
  assert.equal(status, 0, stderr);
  return instances;
}

async function createApplicationDatabase(primary: Instance): Promise<void> {
  const { PGUSER, PGPASSWORD, PGDATABASE } = clientEnvironment;
  const { machine } = primary.host;
  const superuser = ['psql', '-X', '--username=pgedge', '--set=ON_ERROR_STOP=1', 'postgres'];
  const container = await until(`a primary on ${machine.name}`, 120, async () => {
    const id = await findContainer(primary);
    const probe = ['curl', '--fail', `http://${machine.address}:${patroniPort}/primary`];
    return (await attempt(machine, probe)).status === 0 && id !== '' ? id : null;
  });
  const stdin = `CREATE USER ${PGUSER} SUPERUSER PASSWORD '${PGPASSWORD}'; CREATE DATABASE ${PGDATABASE};`;
  await run(machine, ['docker', 'exec', '--interactive', container, ...superuser], { stdin });
}

/** The id of the instance's running container, or an empty string. */
export async function findContainer({ id, host }: Instance): Promise<string> {
  const filter = `label=pgedge.instance.id=${id}`;
  return (await run(host.machine, ['docker', 'ps', '--quiet', '--filter', filter])).stdout.trim();
}

/** Stops the instance's container. Swarm starts another. */
export async function restartPatroni(instance: Instance): Promise<void> {
  await run(instance.host.machine, ['docker', 'stop', await findContainer(instance)]);
}

const readPatroniLog = (instance: Instance): Promise<string> =>
  readFile(join(rootOf(instance.host.machine), folderOf(instance), 'data/patroni.log'), 'utf8');

/**
 * Counts an instance's attempts to log in to etcd, from its log.
 *
 * @throws if there is none, which means that the wording of the log has changed.
 */
export async function loginsOf(instance: Instance): Promise<number> {
  const logins =
    (await readPatroniLog(instance)).match(/Trying to authenticate on Etcd/g)?.length ?? 0;
  if (logins === 0) throw new Error(`Patroni on ${instance.host.id} reports no login`);
  return logins;
}

/** The last events in Patroni's log, for a failure report. */
export async function readLastLogs(instance: Instance): Promise<string> {
  const text = await readPatroniLog(instance).catch(() => '');
  const events = text
    .split('\n')
    .filter((line) => /^\d/u.test(line) && !line.includes('no action'));
  return [`--- database on ${instance.host.id}`, ...events.slice(-12)].join('\n');
}

/** A query at whichever instance takes writes, as an application would connect. */
export function psqlAtLeader(pair: Pair, query: string): Promise<Ran> {
  return psql(pair, pair.instances, 'read-write', query);
}

/** Whether one instance takes writes at this moment. */
export async function stateOf(pair: Pair, instance: Instance): Promise<InstanceState> {
  const answer = await psql(pair, [instance], 'any', 'select pg_is_in_recovery()');
  if (answer.status !== 0) return 'silent';
  return answer.stdout.trim() === 'f' ? 'writable' : 'read-only';
}

function psql(
  pair: Pair,
  instances: readonly Instance[],
  session: 'any' | 'read-write',
  query: string,
): Promise<Ran> {
  const hosts = instances.map(({ host }) => host.machine.address).join(',');
  const connection = `host=${hosts} port=${port} sslmode=disable connect_timeout=2 target_session_attrs=${session}`;
  const argv = [join(pair.software.postgres, 'psql'), '-XAtq', '-d', connection, '-c', query];
  const env = { ...clientEnvironment, PGOPTIONS: '-c statement_timeout=2s' };
  return outside(pair.cluster.network, argv, { env, timeout: 6 });
}
