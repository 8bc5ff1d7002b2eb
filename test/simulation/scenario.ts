// Turns a seed into a cluster, an incident and a schedule of faults.

import type { Host, HostOutcome, Incident, Replica } from '../../compiler/drill/incident.ts';
import { createRandom, type Random } from '../tools/random.ts';

interface Fault {
  readonly kind:
    | 'kill'
    | 'interrupt'
    | 'pause'
    | 'undo'
    | 'power-cut'
    | 'reboot'
    | 'stall'
    | 'return'
    | 'failed-task';
  /** It strikes just before the scripts make their change with this number. */
  readonly change: number;
  readonly target: string;
  readonly seconds: number;
}

export interface Scenario extends Incident {
  readonly seed: number;
  /** Whether the operator answers on a terminal, and hesitates, instead of adding --yes. */
  readonly isHesitant: boolean;
  /** Whether the bundle is compiled after the incident, with the fates in the inventory. */
  readonly declaresFates: boolean;
  readonly hasStartGuard: boolean;
  readonly hasDatabase: boolean;
  /** Whether the database's last update before the incident has failed. */
  readonly hasFailedUpdate?: boolean;
  /** Whether the old servers are powered on together once quorum is restored, with nothing to hold them back. */
  readonly formsOldQuorum: boolean;
  /** In a series of incidents, each number gives another bundle. */
  readonly bundleNumber?: number;
  /** The backup settings of the inventory. */
  readonly before?: object;
  /** The scripts in before/ that run on the first host before the incident, each with its options. */
  readonly precautions?: readonly string[];
  /** State files of the world that describe the site. */
  readonly site: Readonly<Record<string, string>>;
  readonly faults: readonly Fault[];
}

/** Some are prefixes of others, to catch matching by substring. */
const serverIds = ['host-1', 'host-10', 'host-2', 'a-host-1', 'host-21', 'host-3', 'host-4'];

export function createScenario(seed: number, isHesitant: boolean): Scenario {
  const random = createRandom(seed);
  const { pick, chance } = random;
  const orchestrator = chance('systemd', 35) ? 'systemd' : 'swarm';
  // A hesitant seed runs each script several times. It varies the operator, on three servers that do not move.
  const sizes = isHesitant ? [3] : [2, 3, 3, 3, 3, 3, 3, 3, 4, 4, 5, 5, 7];
  const servers = serverIds.slice(0, pick('servers', sizes));
  const firstHost = pick('first host', servers);
  const condition = chooseCondition(random, servers);
  const unmoved = createHosts(random, servers, firstHost, condition, isHesitant);
  const hosts = isHesitant
    ? unmoved.slice(0, chance('keeps client', 50) ? 4 : 3)
    : moveHosts(random, unmoved, firstHost, condition);
  const hasDatabase = chance('database', 50);
  const keepsQuorum = condition === 'quorum kept';
  const faults = createFaults(random, hosts, firstHost, keepsQuorum);
  const hasStartGuard = orchestrator === 'systemd' && chance('guard', 40);
  const returning = hosts.filter(
    ({ mode, outcome, newAddress }) =>
      mode === 'server' && outcome === 'returning' && newAddress === undefined,
  );
  const canFormOldQuorum =
    orchestrator === 'systemd' && !hasStartGuard && 2 * returning.length > servers.length;
  return {
    seed,
    isHesitant,
    orchestrator,
    hosts,
    firstHost,
    condition,
    declaresFates:
      condition !== 'new machine' && !keepsQuorum && chance('declared', isHesitant ? 15 : 50),
    hasStartGuard,
    hasDatabase,
    hasFailedUpdate: hasDatabase && !isHesitant && chance('last update failed', 25),
    formsOldQuorum: canFormOldQuorum && chance('old quorum', 60),
    hasRepository: hasDatabase && chance('repository', 60),
    replica:
      hasDatabase && !keepsQuorum && condition !== 'new machine' && chance('replica', 75)
        ? createReplica(random, hosts)
        : null,
    rejoin: !keepsQuorum && chance('guide', 12) ? 'guide' : 'evidence',
    site: {
      'swarm-delay': pick('swarm delay', ['1', '1', '12', '45']),
      'key-root': pick('key root', ['', '', 'pgedge']),
      'utc-offset': orchestrator === 'systemd' ? pick('zone', ['Z', '+05:30', '-08:00']) : 'Z',
    },
    faults: isHesitant ? [pick('hesitation', faults)].map(toHesitation) : faults,
  };
}

/** The hesitant operator presses Ctrl-C where another seed's machine would fail. */
function toHesitation(fault: Fault): Fault {
  return ['undo', 'return', 'failed-task'].includes(fault.kind)
    ? fault
    : { ...fault, kind: 'interrupt' };
}

function chooseCondition(
  { pick, chance }: Random,
  servers: readonly string[],
): Scenario['condition'] {
  if (servers.length > 2 && chance('quorum kept', 10)) return 'quorum kept';
  if (chance('unharmed', 45)) return 'running';
  return pick('condition', ['rebooted', 'lagging', 'damaged', 'new machine']);
}

/** Moves the whole site, or some of the hosts that were lost. */
function moveHosts(
  random: Random,
  hosts: readonly Host[],
  firstHost: string,
  condition: Scenario['condition'],
): readonly Host[] {
  if (getAddress(random, 0).endsWith('.com') || !random.chance('moves', 35)) return hosts;
  const isWholeSite =
    condition !== 'quorum kept' && condition !== 'lagging' && random.chance('whole site', 50);
  return hosts.map((host, index) => {
    const isLost = host.outcome !== 'alive' && host.id !== firstHost;
    if (!isWholeSite && !(isLost && random.chance(`move ${host.id}`, 70))) return host;
    const newAddress = getAddress(random, index)
      .replace('10.0.0.', '10.0.7.')
      .replace('db8::', 'db8:7::');
    // A survivor that is carried to another site is off meanwhile.
    const outcome = host.outcome === 'alive' && host.id !== firstHost ? 'returning' : host.outcome;
    return { ...host, outcome, newAddress };
  });
}

function getAddress({ pick }: Random, index: number): string {
  const pattern = pick('addresses', ['10.0.0.#', '10.0.0.#', '2001:db8::#', 'db#.example.com']);
  return pattern.replace('#', String(index === 0 ? 1 : 9 + index));
}

function createHosts(
  { pick, below, chance }: Random,
  servers: readonly string[],
  firstHost: string,
  condition: Scenario['condition'],
  isHesitant: boolean,
): readonly Host[] {
  const mostSurvivors = Math.floor(servers.length / 2) - 1;
  const survivors = servers
    .filter((id) => id !== firstHost)
    .sort((a, b) => below(`order ${a}`, 1000) - below(`order ${b}`, 1000))
    .slice(
      0,
      condition === 'new machine' ? 0 : pick('survivors', [0, mostSurvivors, mostSurvivors]),
    );
  const clients = ['client-1', 'client-11'].slice(0, pick('clients', [0, 0, 0, 1, 1, 2]));
  // While quorum holds, any minority of the servers may be lost, and any of the clients.
  const lostClients = clients.filter((id) => chance(`loss of ${id}`, 50));
  const minority = servers
    .filter((id) => id !== firstHost)
    .slice(0, Math.ceil(servers.length / 2) - 1);
  const losesOnlyClients = lostClients.length > 0 && !isHesitant && chance('only clients', 30);
  const casualties = [
    ...(losesOnlyClients
      ? []
      : minority.filter((id, index) => index === 0 || chance(`loss of ${id}`, 50))),
    ...lostClients,
  ];
  const getHostOutcome = (id: string): HostOutcome => {
    if (condition === 'quorum kept') {
      if (!casualties.includes(id)) return 'alive';
      // A server that "returns" while quorum holds has lost only its etcd data.
      return id === minority[0]
        ? pick('casualty', ['replaced', 'replaced', 'returning', 'gone'])
        : pick(`fate ${id}`, ['replaced', 'gone']);
    }
    if (id === firstHost || survivors.includes(id)) return 'alive';
    if (condition === 'new machine' && chance('site lost', 50)) return 'replaced';
    return pick(`fate ${id}`, [
      'returning',
      'returning',
      'returning',
      'returning',
      'replaced',
      'gone',
    ]);
  };
  return [
    ...servers.map((id): Host => ({ id, mode: 'server', outcome: getHostOutcome(id) })),
    ...clients.map(
      (id): Host => ({
        id,
        mode: 'client',
        outcome:
          condition === 'quorum kept'
            ? getHostOutcome(id)
            : pick(id, ['alive', getHostOutcome(id)]),
      }),
    ),
  ];
}

function createReplica({ pick, below, chance }: Random, hosts: readonly Host[]): Replica {
  return {
    // The servers return in the order of the inventory, so this gives every order of return.
    hosts: hosts
      .filter(({ mode, outcome }) => mode === 'server' || outcome === 'alive')
      .map(({ id }) => id)
      .sort((a, b) => below(`instance ${a}`, 1000) - below(`instance ${b}`, 1000))
      .slice(0, 2),
    history: pick('history', [
      'none',
      'failover before backup',
      'failover after backup',
      'failover after backup',
      'failover after backup',
      'unsent',
      'diverged',
    ]),
    isOperatorImpatient: chance('impatient', 20),
  };
}

/** While quorum holds, a fault on another server would turn the incident into a quorum loss. */
const ownFaults = ['kill', 'pause', 'failed-task'] as const;
const allFaults = [
  ...ownFaults,
  'undo',
  'power-cut',
  'reboot',
  'stall',
  'stall',
  'return',
  'return',
] as const;

function createFaults(
  { pick, below }: Random,
  hosts: readonly Host[],
  firstHost: string,
  keepsQuorum: boolean,
): readonly Fault[] {
  // About as many changes as an undisturbed recovery makes.
  const servers = hosts.filter(({ mode, outcome }) => mode === 'server' && outcome !== 'gone');
  const changes = keepsQuorum ? 40 : 55 + 18 * servers.length;
  return (
    Array.from({ length: pick('faults', [1, 2, 3, 3, 4, 5]) }, (_, index): Fault => {
      const kind = pick(`kind ${index}`, keepsQuorum ? ownFaults : allFaults);
      const candidates = hosts.filter(({ outcome }) =>
        kind === 'return' ? outcome === 'returning' : outcome !== 'gone',
      );
      return {
        kind,
        change: 1 + below(`change ${index}`, changes),
        target: candidates.length > 0 ? pick(`target ${index}`, candidates).id : firstHost,
        seconds: pick(`seconds ${index}`, [4, 40, 250]),
      };
    })
      .sort((a, b) => a.change - b.change)
      // A script that was interrupted repeats some of its changes.
      .map((fault, index) => ({ ...fault, change: fault.change + 6 * index }))
  );
}

/** The inventory of a seed's cluster. `recoveryHost` matters only if it declares the fates. */
export function createInventory(scenario: Scenario, recoveryHost: string): object {
  const random = createRandom(scenario.isHesitant ? 0 : scenario.seed); // those seeds share their bundles
  const { pick, chance } = random;
  const { orchestrator, hosts, declaresFates, rejoin } = scenario;
  const hasMoves = hosts.some(({ newAddress }) => newAddress !== undefined);
  const tls = {
    caCert: '/etc/api/ca.crt',
    clientCert: '/etc/api/client.crt',
    clientKey: '/etc/api/client.key',
  };
  return {
    cluster: 'acme',
    orchestrator,
    before: scenario.before,
    ...(orchestrator === 'swarm' &&
      (hasMoves || chance('stack file', 50)) && { swarm: { stackFile: '/root/stack.yaml' } }),
    ...(chance('https', 25) && { api: { scheme: 'https', ...tls } }),
    hosts: hosts.map(({ id, mode, outcome }, index) => ({
      id,
      mode,
      addresses: [getAddress(random, index)],
      ...(declaresFates && { state: id === recoveryHost ? 'alive' : outcome }),
      ...(chance('path', 30) && { dataDirectory: "/srv/pg edge/o'brien" }),
      ...(chance('ports', 25) && { ports: { api: 3100 + index } }),
      ...(chance('machine id', 30) && { machineId: `6b1f0c52a9d84c0e9d3f27b41a5e8c0${index}` }),
    })),
    recovery: {
      ...(declaresFates && { host: recoveryHost }),
      rejoin,
      ...(orchestrator === 'swarm' && {
        restart: pick('restart', ['rolling', 'rolling', 'all-at-once', 'none']),
      }),
      ...(chance('no bump', 20) && { revisionBump: 'none' }),
      ...(chance('no window', 20) && { tokenWindow: 0 }),
      ...(scenario.bundleNumber !== undefined && {
        revisionBump: 1_000_000 + scenario.bundleNumber,
      }),
      ...(chance('no rewrite', 20) && { rewriteMembership: 'skip' }),
    },
  };
}
