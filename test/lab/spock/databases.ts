// Creates and deletes Spock databases through the Control Plane, and connects to their nodes.

import { setTimeout as sleep } from 'node:timers/promises';
import { ask, type Cluster, hostOf, mustAnswer } from '../cluster.ts';
import { outside, type Ran, run, sharedFolder, until } from '../machines.ts';
import { registryName } from './registry.ts';

export type DatabaseNode = {
  readonly name: string;
  readonly port: number;
  /** The first host starts as the primary. */
  readonly host_ids: readonly string[];
};

export type Database = {
  readonly id: string;
  readonly nodes: readonly DatabaseNode[];
  /** More fields of the spec, such as {@link withBackups}. */
  readonly spec?: Readonly<Record<string, unknown>>;
  /** More settings of Postgres. */
  readonly settings?: Readonly<Record<string, string>>;
};

/** A pgBackRest repository on the machines' shared folder, which stands in for S3. */
export const withBackups = {
  backup_config: { repositories: [{ id: 'shared', type: 'posix', base_path: '/backups' }] },
  orchestrator_opts: {
    swarm: { extra_volumes: [{ host_path: sharedFolder, destination_path: '/backups' }] },
  },
};

/** An image that the version manifest does not list. */
export const ownImage = `${registryName}/own/postgres:lab`;

export const clientEnvironment = { PGUSER: 'admin', PGPASSWORD: 'lab-only', PGDATABASE: 'app' };

/** The role that the ordinary application uses. It is no superuser. */
export const applicationUser = 'clerk';

export async function createEmptyDatabase(cluster: Cluster, database: Database): Promise<void> {
  const { id } = database;
  await runTask(cluster, id, 'POST', '/v1/databases', { id, spec: buildSpec(database) });
}

export function buildSpec({ nodes, spec, settings }: Database): object {
  const { PGUSER: username, PGPASSWORD: password, PGDATABASE: name } = clientEnvironment;
  return {
    database_name: name,
    database_users: [
      { username, password, db_owner: true, attributes: ['SUPERUSER', 'LOGIN'] },
      { username: applicationUser, password, attributes: ['LOGIN'] },
    ],
    // The rehearsal asks for the second setting. Without it, recent releases of Spock leave a database AT RISK.
    postgresql_conf: { shared_buffers: '32MB', 'spock.failover_slots_database': name, ...settings },
    nodes,
    ...spec,
  };
}

export async function createWritesTable(cluster: Cluster, node: DatabaseNode): Promise<void> {
  await query(cluster, node, 'CREATE TABLE IF NOT EXISTS writes (id uuid PRIMARY KEY)');
}

/** Sends a request that changes a database, and waits for its task to end as expected. */
export async function runTask(
  cluster: Cluster,
  databaseId: string,
  method: 'POST' | 'DELETE',
  path: string,
  body?: unknown,
  expected: 'completed' | 'failed' = 'completed',
): Promise<void> {
  const host = hostOf(cluster, 'host-1');
  const response = await mustAnswer(cluster, host, method, path, [200], body, 330);
  const { task } = response as { readonly task: { readonly task_id: string } };
  await until(`${method} ${path}`, 1200, async () => {
    await sleep(2000);
    const answer = await ask(
      cluster,
      host,
      'GET',
      `/v1/databases/${databaseId}/tasks/${task.task_id}`,
    );
    const status = (answer.body as { readonly status?: string } | null)?.status;
    if (status === expected || (method === 'DELETE' && answer.status === 404)) return true;
    if (status === 'failed' || status === 'completed')
      throw new Error(`${method} ${path}: ${answer.text}`);
    return null;
  });
}

/** The psql command that connects to whichever instance of the node accepts writes. */
export function buildPsqlCommand(
  cluster: Cluster,
  node: DatabaseNode,
  session: 'read-write' | 'any' = 'read-write',
): readonly string[] {
  return ['psql', '-XqAt', '--dbname', formatConnection(cluster, node, session)];
}

export function formatConnection(
  cluster: Cluster,
  node: DatabaseNode,
  session: 'read-write' | 'any' = 'read-write',
): string {
  const addresses = node.host_ids.map((id) => hostOf(cluster, id).machine.address);
  const settings = [
    `host=${addresses.join(',')} port=${node.port} target_session_attrs=${session} sslmode=disable`,
    'connect_timeout=2 tcp_user_timeout=3000 keepalives_idle=2 keepalives_interval=1',
  ];
  return settings.join(' ');
}

/** Runs SQL on the node's primary, waiting for one if necessary, and returns the rows. */
export function query(cluster: Cluster, node: DatabaseNode, sql: string): Promise<string[]> {
  return runPsql(cluster, buildPsqlCommand(cluster, node), sql);
}

/** Runs SQL on the node's instance on one host, primary or not, and returns the rows. */
export function queryInstance(
  cluster: Cluster,
  node: DatabaseNode,
  hostId: string,
  sql: string,
): Promise<string[]> {
  return runPsql(cluster, buildPsqlCommand(cluster, { ...node, host_ids: [hostId] }, 'any'), sql);
}

/** Runs a psql script once, and stops at its first error. With a host, it runs on that instance, primary or not. */
export function attemptScript(
  cluster: Cluster,
  node: DatabaseNode,
  script: string,
  {
    hostId,
    user = clientEnvironment.PGUSER,
  }: { readonly hostId?: string; readonly user?: string } = {},
): Promise<Ran> {
  const psql =
    hostId === undefined
      ? buildPsqlCommand(cluster, node)
      : buildPsqlCommand(cluster, { ...node, host_ids: [hostId] }, 'any');
  return outside(cluster.network, [...psql, '--set', 'ON_ERROR_STOP=1'], {
    stdin: script,
    env: { ...clientEnvironment, PGUSER: user },
    timeout: 600, // the oracle reads gigabytes
  });
}

/** Runs a psql script on the node's primary, waiting for one if necessary, and returns its output. */
export async function runScript(
  cluster: Cluster,
  node: DatabaseNode,
  script: string,
): Promise<string> {
  await query(cluster, node, 'SELECT 1');
  const { status, stdout, stderr } = await attemptScript(cluster, node, script);
  if (status !== 0) throw new Error(`SQL failed on ${node.name}: ${stderr}`);
  return stdout;
}

/** Runs a command in an instance's container, and returns its output. */
export async function runInInstance(
  cluster: Cluster,
  { databaseId, node, host }: Readonly<Record<'databaseId' | 'node' | 'host', string>>,
  argv: readonly string[],
): Promise<string> {
  const { machine } = hostOf(cluster, host);
  const filter = `name=postgres-${databaseId}-${node}-`;
  const container = await run(machine, ['docker', 'ps', '--quiet', '--filter', filter]);
  return (await run(machine, ['docker', 'exec', container.stdout.trim(), ...argv])).stdout;
}

/** The number of rows in `writes`, by host. */
export async function countRowsPerInstance(
  cluster: Cluster,
  node: DatabaseNode,
): Promise<ReadonlyMap<string, number>> {
  const counts = new Map<string, number>();
  for (const hostId of node.host_ids) {
    const [count] = await queryInstance(cluster, node, hostId, 'SELECT count(*) FROM writes');
    counts.set(hostId, Number(count));
  }
  return counts;
}

function runPsql(cluster: Cluster, psql: readonly string[], sql: string): Promise<string[]> {
  const argv = [...psql, '--command', sql];
  return until(argv.join(' '), 120, async () => {
    const { status, stdout } = await outside(cluster.network, argv, { env: clientEnvironment });
    return status === 0 ? stdout.split('\n').filter(Boolean) : sleep(1000, null);
  });
}
