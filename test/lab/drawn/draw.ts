// Turns a seed into a cluster, its history and a loss. This is a pure function, and the same on both orchestrators.

import { createRandom, type Random } from '../../tools/random.ts';
import type { DatabaseNode } from '../spock/databases.ts';

export type Fate = 'returns' | 'replaced' | 'retired';

export type DrawnDatabase = {
  readonly id: string;
  readonly nodes: readonly DatabaseNode[];
  readonly hasRepository: boolean;
};

export type Instance = Readonly<Record<'database' | 'node' | 'host', string>>;

export type Loss = {
  /** The hosts that lose power at the same moment, and what becomes of each. */
  readonly fates: Readonly<Record<string, Fate>>;
  /** The server on which the operator starts. */
  readonly recoveryHost: string;
};

export type Event =
  | { readonly kind: 'upgrade' }
  /** The instance is the replica that takes over. */
  | { readonly kind: 'failover'; readonly instance: Instance }
  | { readonly kind: 'recovery'; readonly loss: Loss }
  | { readonly kind: 'failed update'; readonly database: string }
  | { readonly kind: 'stop'; readonly instance: Instance };

export type Draw = {
  readonly seed: number;
  readonly distribution: 'debian' | 'rhel';
  readonly servers: readonly string[];
  readonly clients: readonly string[];
  readonly databases: readonly DrawnDatabase[];
  /** What has happened to the cluster before the loss, oldest first. */
  readonly history: readonly Event[];
  readonly loss: Loss;
};

/** Two processors can run this many, and still finish an incident in minutes. */
export const limits = { hosts: 5, instances: 5 } as const;

export function drawIncident(seed: number): Draw {
  const random = createRandom(seed);
  const { pick } = random;
  const serverCount = pick('servers', [1, 2, 3, 3, 3, 3, 3, 3, 3, 3, 4, 5]);
  const hostCount = Math.min(serverCount + pick('clients', [0, 0, 1, 1, 1, 2]), limits.hosts);
  const hosts = Array.from({ length: hostCount }, (_, index) => `host-${index + 1}`);
  const servers = hosts.slice(0, serverCount);
  const databases = drawDatabases(random, hosts);
  const history = drawHistory(random, servers, databases);
  const earlier = history.find((event) => event.kind === 'recovery')?.loss.recoveryHost;
  return {
    seed,
    distribution: pick('distribution', ['debian', 'rhel']),
    servers,
    clients: hosts.slice(serverCount),
    databases,
    history,
    loss: drawLoss(random, hosts, servers, earlier),
  };
}

function shuffle<T>({ below }: Random, name: string, items: readonly T[]): readonly T[] {
  return items
    .map((item, index) => ({ item, rank: below(`${name} ${index}`, 2 ** 30) }))
    .sort((a, b) => a.rank - b.rank)
    .map(({ item }) => item);
}

function drawDatabases(random: Random, hosts: readonly string[]): readonly DrawnDatabase[] {
  const { pick, chance } = random;
  const count = pick('databases', [1, 2, 2, 2, 2, 3]);
  // Every database has one instance. Further nodes and replicas share the rest.
  let spare = limits.instances - count;
  const take = (wanted: number): number => {
    const granted = Math.min(wanted, spare);
    spare -= granted;
    return granted;
  };
  return Array.from({ length: count }, (_, databaseIndex) => {
    const id = `db${databaseIndex + 1}`;
    const sizes = databaseIndex === 0 ? [1, 2, 2, 2, 3] : [1, 1, 2];
    const nodeCount = 1 + take(pick(`nodes of ${id}`, sizes) - 1);
    const primaryHosts = shuffle(random, `primaries of ${id}`, hosts);
    const nodes = Array.from({ length: nodeCount }, (_, index): DatabaseNode => {
      const name = `n${index + 1}`;
      const primary = primaryHosts[index % hosts.length] ?? '';
      const others = shuffle(random, `${id} ${name}`, hosts).filter((host) => host !== primary);
      const wanted = pick(`replicas of ${id} ${name}`, [0, 0, 0, 0, 1, 1, 1, 2]);
      const replicas = others.slice(0, take(Math.min(wanted, others.length)));
      return { name, port: 5432 + 10 * databaseIndex + index, host_ids: [primary, ...replicas] };
    });
    return { id, nodes, hasRepository: chance(`repository of ${id}`, 40) };
  });
}

export const listInstances = (databases: readonly DrawnDatabase[]): readonly Instance[] =>
  databases.flatMap(({ id, nodes }) =>
    nodes.flatMap(({ name, host_ids }) =>
      host_ids.map((host) => ({ database: id, node: name, host })),
    ),
  );

export const nameInstance = ({ database, node, host }: Instance): string =>
  `${database}/${node} on ${host}`;

function drawHistory(
  random: Random,
  servers: readonly string[],
  databases: readonly DrawnDatabase[],
): readonly Event[] {
  const { pick, chance } = random;
  const nodes = databases.flatMap(({ id, nodes }) =>
    nodes.map((node) => listInstances([{ id, nodes: [node], hasRepository: false }])),
  );
  const replicas = nodes.flatMap((instances) => instances.slice(1));
  const events: Event[] = [];
  if (chance('upgrade', 25)) events.push({ kind: 'upgrade' });
  if (replicas.length > 0 && chance('failover', 35))
    events.push({ kind: 'failover', instance: pick('new primary', replicas) });
  if (servers.length > 1 && chance('recovery', 15)) {
    const [recoveryHost = '', ...lost] = shuffle(random, 'earlier loss', servers);
    const fates = Object.fromEntries(lost.map((host) => [host, 'returns' as const]));
    events.push({ kind: 'recovery', loss: { fates, recoveryHost } });
  }

  // These two last until the loss, so they come at the end. The failed update adds a repository that cannot be written.
  const lasting: Event[] = [];
  const withoutRepository = databases.filter(({ hasRepository }) => !hasRepository);
  if (withoutRepository.length > 0 && chance('failed update', 35))
    lasting.push({ kind: 'failed update', database: pick('failed', withoutRepository).id });
  const stoppable = [...replicas, ...replicas, ...nodes.filter((node) => node.length === 1).flat()];
  if (chance('stop', 35)) lasting.push({ kind: 'stop', instance: pick('stopped', stoppable) });
  return [...shuffle(random, 'history', events), ...lasting];
}

function drawLoss(
  random: Random,
  hosts: readonly string[],
  servers: readonly string[],
  earlierRecoveryHost: string | undefined,
): Loss {
  const { pick, below, chance } = random;
  const lost = shuffle(random, 'lost', hosts)
    .slice(
      0,
      chance('whole site', 10) ? hosts.length : 1 + below('losses', Math.max(hosts.length - 1, 1)),
    )
    .sort();
  const fates: Record<string, Fate> = Object.fromEntries(
    lost.map((host) => [
      host,
      pick(`fate of ${host}`, ['returns', 'returns', 'replaced', 'replaced', 'retired']),
    ]),
  );
  // The manual prefers the last recovery's host, then any server that runs, then one that has its disk.
  const candidates = [earlierRecoveryHost ?? [], shuffle(random, 'recovery host', servers)].flat();
  const recoveryHost =
    [undefined, 'returns', 'replaced']
      .map((fate) => candidates.find((host) => fates[host] === fate))
      .find((host) => host !== undefined) ?? pick('last server', servers);
  if (fates[recoveryHost] === 'retired') fates[recoveryHost] = 'replaced';
  return { fates, recoveryHost };
}

export const listHostsWith = ({ fates }: Loss, ...wanted: readonly Fate[]): readonly string[] =>
  Object.entries(fates)
    .filter(([, fate]) => wanted.includes(fate))
    .map(([host]) => host);

export const keepsQuorum = (servers: readonly string[], { fates }: Loss): boolean =>
  2 * servers.filter((host) => fates[host] === undefined).length > servers.length;

/** The databases as a finished recovery must leave them. One that has lost every disk needs a repository to come back. */
export function predictDatabases({ databases, loss }: Draw): readonly DrawnDatabase[] {
  const destroyed = listHostsWith(loss, 'replaced', 'retired');
  return databases
    .filter(
      (database) =>
        database.hasRepository ||
        listInstances([database]).some(({ host }) => !destroyed.includes(host)),
    )
    .map((database) => ({
      ...database,
      nodes: database.nodes
        .map((node) => ({
          ...node,
          host_ids: node.host_ids.filter((host) => loss.fates[host] !== 'retired'),
        }))
        .filter(({ host_ids }) => host_ids.length > 0),
    }))
    .filter(({ nodes }) => nodes.length > 0);
}

export function describeEvent(event: Event): string {
  switch (event.kind) {
    case 'upgrade':
      return 'upgrade';
    case 'failover':
      return `failover to ${nameInstance(event.instance)}`;
    case 'recovery':
      return `recovery on ${event.loss.recoveryHost}`;
    case 'failed update':
      return `failed update of ${event.database}`;
    case 'stop':
      return `stop of ${nameInstance(event.instance)}`;
  }
}

/** One line. `db1[1+2 3]` has n1 on host-1 with a replica on host-2, and n2 on host-3. A star marks a repository. */
export function describeDraw({ servers, clients, databases, history, loss }: Draw): string {
  const layout = databases.map(({ id, nodes, hasRepository }) => {
    const placement = nodes.map(({ host_ids }) => host_ids.join('+').replaceAll('host-', ''));
    return `${id}${hasRepository ? '*' : ''}[${placement.join(' ')}]`;
  });
  const fates = Object.entries(loss.fates).map(([host, fate]) => `${host} ${fate}`);
  return [
    `servers ${servers.length}, clients ${clients.length}, ${layout.join(' ')}`,
    history.map(describeEvent).join(', ') || 'no history',
    `${fates.join(', ')}, quorum ${keepsQuorum(servers, loss) ? 'kept' : 'lost'}, on ${loss.recoveryHost}`,
  ].join('; ');
}
