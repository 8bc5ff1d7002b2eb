// A Control Plane, etcd and Docker that answer with responses recorded from a real cluster.

import { readFileSync } from 'node:fs';
import { gzipSync } from 'node:zlib';
import { type Answers, answerQuery } from './postgres.ts';

type Instance = {
  id: string;
  host_id: string;
  node_name: string;
  state: string;
  error?: string;
  postgres?: { role?: string; version?: string };
  spock?: { version: string; subscriptions?: unknown[] };
};

type Placed = { host_ids: string[]; [field: string]: unknown };
type Spec = { nodes: Placed[]; services?: Placed[]; [field: string]: unknown };

export type Database = {
  id: string;
  state: string;
  created_at: string;
  spec: Spec;
  instances: Instance[];
  service_instances?: { state: string }[];
};

type Host = {
  id: string;
  etcd_mode?: string;
  cohort: { member_id: string };
  status: { state: string };
};
export type Response = readonly [status: number, body: unknown];

export function readRecording<T = Database>(name: string): T {
  return JSON.parse(readFileSync(`test/fixtures/recordings/0.10-databases/${name}.json`, 'utf8'));
}

/** etcd's keys, with the revision at which each was last written. */
function createKeyspace() {
  const values = new Map<string, string>();
  const store = values.set.bind(values);
  const writes: string[] = [];
  return Object.assign(values, {
    set(key: string, value: string) {
      writes.push(key);
      return store(key, value);
    },
    revisionOf: (key: string) => writes.lastIndexOf(key) + 1,
  });
}

export function createCluster() {
  const { hosts } = readRecording<{ hosts: Host[] }>('hosts');
  return {
    hosts,
    database: readRecording('healthy-three-nodes'),
    /** Served in rotation instead of `database`. */
    samples: [] as Database[],
    reads: 0,
    tasks: [] as unknown[],
    task: { status: 'completed' },
    /** Fixed responses, by method and path. Status 0 drops the connection. */
    overrides: new Map<string, Response>(),
    /** Sees each request before it is answered. */
    onRequest: (_request: string): void => undefined,
    keyRoot: '',
    etcd: createKeyspace(),
    members: hosts.map(
      ({ id }, n) => `a${n}, started, ${id}, https://${id}:2380, https://${id}:2379, false`,
    ),
    /** What etcd answers when its users are listed. */
    users: [] as string[],
    /** For each node, its position in the WAL of other nodes. A query on any other node fails. */
    progress: {} as Record<string, Record<string, number>>,
    /** What instances answer to verification, if not what a healthy one does. */
    postgres: {} as Record<string, Answers | null>,
    /** The instances whose Patroni has lost its member key. */
    disconnected: [] as string[],
    /** The hosts that have come back without setting their dropped instances aside. */
    uncleared: [] as string[],
    /** The plans that comparisons of the rows return, one after the other, before the rows are equal. Null fails. */
    plans: [] as (object | null)[],
    /** Answers every query instead, from a real Postgres. */
    forwardQuery: null as ((args: readonly string[]) => Promise<Response>) | null,
    /** For each node, the time of the last commit that it has applied, if that is recent enough to be found. */
    lastApplied: {} as Record<string, string>,
    lastCommit: '2029-12-31 23:58:07+00',
    /** What Docker answers about an image in its registry. */
    registryStatus: 200,
    /** The output of docker, by the start of its arguments. */
    docker: { ps: 'container', info: '{}' } as Record<string, string>,
    /** Tool commands that contain this text fail. */
    failingCommand: null as string | null,
    commands: [] as string[],
    /** Every request other than GET, and `unregister HOST` for each host record that is deleted in etcd. */
    changes: [] as string[],
    bodies: [] as { spec: Spec }[],
  };
}

export type Cluster = ReturnType<typeof createCluster>;

export function setHostState({ hosts }: Cluster, hostId: string, state: string): void {
  for (const host of hosts) if (host.id === hostId) host.status = { state };
}

/** Gives every instance the certificates with which a systemd host queries it. */
export function storeCertificates({ etcd, database }: Cluster): void {
  const key = `/resource_state/${database.id}`;
  const stored = JSON.parse(etcd.get(key) ?? '');
  const attributes = { ca_cert: 'YQ==', superuser_cert: 'Yg==', superuser_key: 'Yw==' };
  const certificates = database.instances.map(({ id }) => [id, { attributes }]);
  stored.state.resources['common.postgres_certs'] = Object.fromEntries(certificates);
  etcd.set(key, JSON.stringify(stored));
}

export async function respond(
  cluster: Cluster,
  method: string,
  path: string,
  body: string,
): Promise<Response> {
  if (path === '/tool') {
    const argv = body.split('\0');
    if (cluster.forwardQuery && argv.includes('psql')) {
      cluster.commands.push(argv.slice(0, -1).join(' '));
      return cluster.forwardQuery(argv.slice(1, -1));
    }
    const output = runTool(cluster, argv);
    return output === undefined ? [500, ''] : [200, output];
  }
  if (method !== 'GET') cluster.changes.push(`${method} ${path}`);
  if (method === 'POST' && body !== '') cluster.bodies.push(JSON.parse(body));
  cluster.onRequest(`${method} ${path}`);
  const override = cluster.overrides.get(`${method} ${path}`);
  if (override !== undefined) return override;
  if (path.startsWith('/distribution/')) return [cluster.registryStatus, {}];
  if (path.endsWith('/create')) return [201, {}];
  return [200, method === 'GET' ? readApi(cluster, path) : changeApi(cluster, method, path, body)];
}

function readApi(cluster: Cluster, path: string): unknown {
  const { database, samples, hosts, tasks } = cluster;
  if (path === '/v1/hosts') return { hosts };
  if (path === '/v1/openapi.json') return { properties: { pg_hba_conf: {}, post_init: {} } };
  if (path === '/v1/databases') {
    return { databases: database.state === 'deleted' ? [] : [{ ...database, spec: undefined }] };
  }
  if (path.endsWith('/tasks')) return { tasks };
  if (path.endsWith('/tasks/t')) return cluster.task;
  return samples[cluster.reads++ % samples.length] ?? database;
}

function changeApi(cluster: Cluster, method: string, path: string, body: string): unknown {
  const { database, hosts } = cluster;
  if (method === 'DELETE' && path.startsWith('/v1/databases/')) {
    database.state = cluster.task.status === 'completed' ? 'deleted' : 'failed';
  } else if (path.includes('/instances/')) {
    const state = path.endsWith('/stop-instance') ? 'stopped' : 'available';
    for (const one of database.instances) if (path.includes(one.id)) one.state = state;
  } else if (!path.includes('/backups')) {
    if (path === '/v1/databases') {
      database.created_at = '2030-01-01T00:00:00Z';
      cluster.etcd.delete(`/database_specs/${database.id}`);
      cluster.tasks = [{ task_id: 't', type: 'create', ...cluster.task }];
      database.instances = database.instances.filter(({ host_id }) =>
        hosts.some(({ id }) => id === host_id),
      );
    }
    // The real one also stores the new spec before its task runs.
    database.spec = JSON.parse(body).spec;
    database.state = cluster.task.status === 'completed' ? 'available' : 'failed';
    if (database.state === 'available') {
      database.instances = database.instances.filter(({ host_id }) => !path.includes(host_id));
    }
  }
  return hosts.some((host) => host.etcd_mode) ? { task: { task_id: 't' } } : {};
}

function runTool(cluster: Cluster, argv: readonly string[]): string | undefined {
  const [tool, ...args] = argv.slice(0, -1);
  if (args.at(-1)?.startsWith('\\echo ')) return runSession(cluster, argv.slice(0, -1));
  const command = args.join(' ');
  cluster.commands.push(`${tool} ${command}`);
  if (cluster.failingCommand !== null && command.includes(cluster.failingCommand)) return undefined;
  if (command.endsWith('txn -w json')) return readRanges(cluster, argv.at(-1) ?? '');
  if (command.endsWith('--keys-only plan-recovery/cleared/')) return listClearedHosts(cluster);
  if (tool === 'etcdctl') return runEtcdctl(cluster, command, args.at(-1) ?? '', argv.at(-1) ?? '');
  const answer = answerQuery(cluster, command);
  if (answer !== undefined) {
    cluster.docker['service logs'] = JSON.stringify(answer);
    return answer === null ? undefined : cluster.docker['service logs'];
  }
  const node = /host=postgres-db\d-(n\d)/u.exec(command)?.[1];
  if (node === undefined) {
    return Object.entries(cluster.docker).find(([start]) => command.startsWith(start))?.[1] ?? '';
  }
  if (command.includes('SELECT max(at)')) return cluster.lastCommit;
  const positions = Object.entries(cluster.progress[node] ?? {});
  if (positions.length === 0) return undefined;
  const times = { committed_at: 'TIME', last_applied: cluster.lastApplied[node] ?? null };
  const rows = positions.map(([provider, lsn]) => [provider, { lsn, ...times }]);
  cluster.docker['service logs'] = JSON.stringify(Object.fromEntries(rows));
  return cluster.docker['service logs'];
}

/** Answers a session's questions one by one. An echo follows each, and says whether it has failed. */
function runSession(cluster: Cluster, argv: readonly string[]): string {
  const start = argv.indexOf('-c') + 2;
  let output = '';
  for (let index = start; index < argv.length; index += 4) {
    const [, sql = '', , echo = ''] = argv.slice(index);
    const answer = runTool(cluster, [...argv.slice(0, start), '-c', sql, '']);
    const label = echo.replace('\\echo ', '').replace(':ERROR', String(answer === undefined));
    output += `${answer ?? ''}\n${label}\n`;
  }
  cluster.docker['service logs'] = output;
  return output;
}

function listClearedHosts({ hosts, uncleared }: Cluster): string {
  return hosts
    .flatMap(({ id }) => (uncleared.includes(id) ? [] : `plan-recovery/cleared/${id}`))
    .join('\n\n');
}

/** Answers a transaction of gets. The Control Plane compresses its large values. */
function readRanges(cluster: Cluster, requests: string): string | undefined {
  const { database, samples, disconnected, etcd, keyRoot, failingCommand } = cluster;
  if (failingCommand !== null && requests.includes(failingCommand)) return undefined;
  const members = (samples[0] ?? database).instances
    .filter(({ id }) => !disconnected.includes(id))
    .map(({ id, node_name }) => `/patroni/${database.id}:${node_name}/members/${id}`);
  const implied = [`${keyRoot}/hosts/host-1`, ...members].map((key) => [key, '{}'] as const);
  const encode = ([key, value]: readonly [string, string]) => ({
    key: btoa(key),
    value: (key.includes('/resource_state/') ? gzipSync(value) : Buffer.from(value)).toString(
      'base64',
    ),
  });
  const responses = [...requests.matchAll(/^get (--prefix )?(.*)$/gmu)].map(
    ([, isPrefix, wanted = '']) => {
      const kvs = [...implied, ...etcd]
        .filter(([key]) => (isPrefix ? key.startsWith(wanted) : key === wanted))
        .map(encode);
      return { Response: { response_range: { kvs } } };
    },
  );
  return JSON.stringify({ responses });
}

function unregisterHost(cluster: Cluster, key: string): void {
  cluster.changes.push(`unregister ${key.split('/').at(-1)}`);
  cluster.hosts = cluster.hosts.filter(({ id }) => !key.endsWith(`/${id}`));
}

function runEtcdctl(cluster: Cluster, command: string, key: string, input: string): string {
  const { etcd, keyRoot, database } = cluster;
  if (command.includes('member remove'))
    cluster.members = cluster.members.filter((line) => !line.startsWith(key));
  if (command.includes('member')) return cluster.members.join('\n');
  const [, keyWithValue] = / put (\S+) /u.exec(command) ?? [];
  if (keyWithValue !== undefined) etcd.set(keyWithValue, key);
  else if (command.includes(' put ')) etcd.set(key, input);
  if (command.includes(' del ')) etcd.delete(key);
  if (command.includes(` del ${keyRoot}/hosts/`)) unregisterHost(cluster, key);
  if (command.endsWith('user list')) return cluster.users.join('\n');
  if (command.includes(' del --prefix '))
    for (const name of etcd.keys()) if (name.startsWith(key)) etcd.delete(name);
  if (command.includes('--keys-only plan-recovery/')) {
    return [...etcd.keys()].filter((name) => name.startsWith(key)).join('\n\n');
  }
  if (/-w json --prefix (\/patroni|plan-recovery)\//u.test(command)) {
    const below = [...etcd].filter(([name]) => name.startsWith(key));
    return JSON.stringify({
      kvs: below.map(([name, value]) => ({
        key: btoa(name),
        value: Buffer.from(value).toString('base64'),
      })),
    });
  }
  const describe = (name: string, value: string) => ({
    value: gzipSync(value).toString('base64'),
    mod_revision: etcd.revisionOf(name),
  });
  const [, since] = /--min-mod-rev (\d+)/u.exec(command) ?? [];
  if (since !== undefined) {
    const kvs = [...etcd]
      .filter(([name]) => name.startsWith(key) && etcd.revisionOf(name) >= Number(since))
      .map(([name, value]) => describe(name, value));
    return JSON.stringify({ kvs });
  }
  const hostKey = `${keyRoot}/hosts/host-1`;
  if (command.includes('--keys-only')) return hostKey.startsWith(key) ? hostKey : '';
  const spec =
    key === `${keyRoot}/database_specs/${database.id}` ? JSON.stringify(database.spec) : '';
  const value = etcd.get(key) ?? spec;
  if (!command.includes('-w json')) return value;
  return JSON.stringify(value === '' ? {} : { kvs: [describe(key, value)] });
}
