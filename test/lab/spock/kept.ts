// Saves a cluster whose machines keep running, so that a later run can go on with it.

import { readFile, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { deserialize, serialize } from 'node:v8';
import type { Cluster } from '../cluster.ts';
import type { State } from '../state.ts';

/** A cluster, and the host on which each of its incidents was recovered. */
export type Veteran = { readonly cluster: Cluster; readonly recoveryHosts: string[] };

const fileOf = ({ directory }: State): string => join(directory, 'cluster');

/** Unlike JSON, V8's format keeps maps, and the one network that all machines refer to. */
export async function saveCluster({ cluster, recoveryHosts }: Veteran): Promise<void> {
  const data = serialize({ cluster: { ...cluster, provision: null }, recoveryHosts });
  await writeFile(fileOf(cluster.network.state), data);
}

/** Returns null if the run that had this state saved no cluster. */
export async function loadCluster(state: State): Promise<Veteran | null> {
  const data = await readFile(fileOf(state)).catch(() => null);
  if (data === null) return null;
  const { cluster, recoveryHosts } = deserialize(data) as Veteran;
  Object.assign(cluster.network, { state });
  return { cluster: { ...cluster, provision: async () => {} }, recoveryHosts };
}
