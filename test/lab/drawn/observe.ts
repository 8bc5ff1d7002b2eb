// Reads what the API and Postgres say about every database. It shares no code with the scripts.

import { type Cluster, hostOf, mustAnswer } from '../cluster.ts';
import { attemptScript, type DatabaseNode } from '../spock/databases.ts';
import { type DrawnDatabase, type Instance, listInstances, nameInstance } from './draw.ts';

export type Spec = Readonly<Record<string, unknown>> & { readonly nodes: readonly DatabaseNode[] };

export type Observation = {
  /** By the ID of the database. */
  readonly specs: ReadonlyMap<string, Spec>;
  /** When each instance that answers has started, by the name of the instance. */
  readonly startTimes: ReadonlyMap<string, string>;
};

type DatabaseRecord = {
  readonly state: string;
  readonly spec: Spec;
  readonly instances: readonly Readonly<Record<'id' | 'node_name' | 'host_id' | 'state', string>>[];
};

export async function getDatabase(
  cluster: Cluster,
  host: string,
  id: string,
): Promise<DatabaseRecord> {
  const answer = await mustAnswer(
    cluster,
    hostOf(cluster, host),
    'GET',
    `/v1/databases/${id}`,
    [200],
  );
  return answer as DatabaseRecord;
}

export async function readSpecs(cluster: Cluster, host: string): Promise<Observation['specs']> {
  const answer = await mustAnswer(cluster, hostOf(cluster, host), 'GET', '/v1/databases', [200]);
  const { databases } = answer as { readonly databases: readonly { readonly id: string }[] };
  const specs = new Map<string, Spec>();
  for (const { id } of databases) specs.set(id, (await getDatabase(cluster, host, id)).spec);
  return specs;
}

export function findNode(
  databases: readonly DrawnDatabase[],
  { database, node }: Instance,
): DatabaseNode {
  const found = databases
    .find(({ id }) => id === database)
    ?.nodes.find(({ name }) => name === node);
  if (found === undefined) throw new Error(`${database} has no node ${node}`);
  return found;
}

/** Asks every instance whose machine is on, and returns the answers by the name of the instance. */
export async function askInstances(
  cluster: Cluster,
  databases: readonly DrawnDatabase[],
  sql: string,
): Promise<ReadonlyMap<string, string>> {
  const answers = new Map<string, string>();
  for (const instance of listInstances(databases)) {
    if (hostOf(cluster, instance.host).machine.power.pid === null) continue;
    const { status, stdout } = await attemptScript(cluster, findNode(databases, instance), sql, {
      hostId: instance.host,
    });
    if (status === 0) answers.set(nameInstance(instance), stdout.trim());
  }
  return answers;
}

export const readStartTimes = (cluster: Cluster, databases: readonly DrawnDatabase[]) =>
  askInstances(cluster, databases, 'SELECT pg_postmaster_start_time()');
