// Creates the drawn databases, and does to them what their owner did before the loss.

import { mkdir } from 'node:fs/promises';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import type { Cluster } from '../cluster.ts';
import { sharedFolderOf, until } from '../machines.ts';
import { buildSpec, type Database, query, runTask } from '../spock/databases.ts';
import { createDatabase } from '../spock/ordinary.ts';
import { plainLoad } from '../spock/writer.ts';
import { type DrawnDatabase, type Instance, listInstances, nameInstance } from './draw.ts';
import { askInstances, findNode, getDatabase } from './observe.ts';
import type { Installation } from './platforms.ts';

/** A folder in the shared one that only root can write to, until the owner corrects that. */
export const lockedFolder = 'locked';

/** Control Plane 0.10 is older than this setting of Postgres 18.6, and Spock cannot replicate without it. */
const outputPlugins = { output_plugin_libraries: 'pgoutput, test_decoding, spock_output' };

function specify(
  installation: Installation,
  drawn: DrawnDatabase,
  repository: string | undefined,
): Database {
  const database = installation.specify(drawn);
  const repositories = [{ id: 'shared', type: 'posix', base_path: repository }];
  const backups = repository === undefined ? {} : { backup_config: { repositories } };
  return { ...database, spec: { ...database.spec, ...backups } };
}

export async function createDatabases(
  installation: Installation,
  databases: readonly DrawnDatabase[],
  isOldControlPlane: boolean,
): Promise<void> {
  const { cluster, backupFolder } = installation;
  const create = async (drawn: DrawnDatabase): Promise<void> => {
    const database = specify(installation, drawn, drawn.hasRepository ? backupFolder : undefined);
    await createDatabase(cluster, {
      ...database,
      settings: isOldControlPlane ? outputPlugins : {},
    });
  };
  await Promise.all(databases.map(create));
  await waitForReplicas(cluster, databases);
}

/** Takes a full backup of each database that may have to be restored. */
export async function backUpDatabases(
  cluster: Cluster,
  databases: readonly DrawnDatabase[],
): Promise<void> {
  for (const { id, nodes } of databases) {
    for (const { name } of nodes)
      await runTask(cluster, id, 'POST', `/v1/databases/${id}/nodes/${name}/backups`, {
        type: 'full',
      });
  }
}

/** Waits until every replica streams, and could take over with a copy of each subscriber's slot. */
export async function waitForReplicas(
  cluster: Cluster,
  databases: readonly DrawnDatabase[],
): Promise<void> {
  const countSlots = `SELECT count(*) FROM pg_replication_slots WHERE slot_type = 'logical' AND NOT temporary
    HAVING NOT pg_is_in_recovery() OR EXISTS (SELECT FROM pg_stat_wal_receiver WHERE status = 'streaming')`;
  for (const database of databases) {
    const { id, nodes } = database;
    await until(`the replicas of ${id}`, 300, async () => {
      // The copy of an idle slot never becomes permanent.
      for (const node of nodes) await query(cluster, node, plainLoad);
      const counts = [...(await askInstances(cluster, [database], countSlots)).values()];
      const ready = counts.filter((count) => count !== '' && Number(count) >= nodes.length - 1);
      return ready.length === listInstances([database]).length || sleep(3000, null);
    });
  }
}

async function getInstanceId(
  cluster: Cluster,
  { database, node, host }: Instance,
): Promise<string> {
  const { instances } = await getDatabase(cluster, 'host-1', database);
  return instances.find((one) => one.node_name === node && one.host_id === host)?.id ?? '';
}

/** Makes an instance the primary of its node. An earlier recovery may have done that already. */
export async function failOver(
  cluster: Cluster,
  databases: readonly DrawnDatabase[],
  instance: Instance,
): Promise<void> {
  const { database, node } = instance;
  const roles = await askInstances(cluster, databases, 'SELECT pg_is_in_recovery()');
  if (roles.get(nameInstance(instance)) === 'f') return;
  const request = {
    candidate_instance_id: await getInstanceId(cluster, instance),
    skip_validation: true,
  };
  await runTask(
    cluster,
    database,
    'POST',
    `/v1/databases/${database}/nodes/${node}/failover`,
    request,
  );
  await waitForReplicas(cluster, databases);
}

/** Adds a repository in which pgBackRest cannot create its stanza. */
export async function failUpdate(installation: Installation, drawn: DrawnDatabase): Promise<void> {
  const { cluster, backupFolder } = installation;
  await mkdir(join(sharedFolderOf(cluster.network), lockedFolder), { mode: 0o755 });
  const { postgresql_conf } = (await getDatabase(cluster, 'host-1', drawn.id)).spec;
  const database = specify(installation, drawn, join(backupFolder, lockedFolder));
  const spec = { ...buildSpec(database), postgresql_conf };
  await runTask(cluster, drawn.id, 'POST', `/v1/databases/${drawn.id}`, { spec }, 'failed');
}

/** If the instance is a primary by now, Patroni promotes its replica. */
export async function stopInstance(
  cluster: Cluster,
  databases: readonly DrawnDatabase[],
  instance: Instance,
): Promise<void> {
  const { database, host } = instance;
  const id = await getInstanceId(cluster, instance);
  // Just after an upgrade, the API has no status of the instance yet, and refuses to stop it.
  await until(`a status of ${id}`, 120, async () => {
    const { instances } = await getDatabase(cluster, 'host-1', database);
    return instances.some((one) => one.id === id && one.state !== 'unknown') || null;
  });
  const path = `/v1/databases/${database}/instances/${id}/stop-instance`;
  await runTask(cluster, database, 'POST', `${path}?force=true`);
  const node = findNode(databases, instance);
  if (node.host_ids.some((other) => other !== host)) await query(cluster, node, 'SELECT 1');
}
