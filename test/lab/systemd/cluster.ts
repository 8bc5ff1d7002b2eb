// Builds a Control Plane cluster on systemd machines.

import {
  type Cluster,
  type Host,
  hostOf,
  joinHost,
  mustAnswer,
  settleCluster,
  waitHealthy,
  waitUninitialised,
} from '../cluster.ts';
import {
  createMachine,
  type Network,
  outside,
  replaceMachine,
  run,
  settleDisks,
} from '../machines.ts';
import {
  bootMachine,
  configureControlPlane,
  type Distribution,
  installPostgres,
  installSystem,
  unit,
} from './machines.ts';

export type ClusterOptions = {
  readonly distribution: Distribution;
  /** The machines have no IPv4 address except for loopback. */
  readonly ipv6?: boolean;
  /** Three, unless said otherwise. The client hosts have the numbers after theirs. */
  readonly servers?: number;
  readonly clients?: number;
  /** One time zone for all hosts. The Control Plane needs that to add a third node. */
  readonly timeZone?: string;
};

export type SystemdCluster = Cluster & ClusterOptions & { binary: string };

/** The API reports local times, so every host is in another zone. */
const timeZones = ['Asia/Kolkata', 'America/Los_Angeles', 'Pacific/Auckland', 'UTC'];

export async function createSystemdCluster(
  network: Network,
  binary: string,
  options: ClusterOptions,
): Promise<SystemdCluster> {
  if (options.ipv6) {
    await outside(network, ['ip', 'address', 'add', 'fd00:99::254/64', 'dev', 'lab0', 'nodad']);
  }
  const hosts: Host[] = [];
  const { servers = 3, clients = 0 } = options;
  for (let number = 1; number <= servers + clients; number += 1) {
    const mode = number > servers ? 'client' : 'server';
    hosts.push(await createHost(network, number, mode, options));
  }
  const controlPlane = { name: binary, generation: '1.0', image: '' } as const;
  const swarmSettings = {
    extras: [],
    environment: {},
    nodeIds: new Map(),
    recordOnlyDatabases: new Set<string>(),
    hasRegistry: false,
    provision: async () => {},
  };
  const cluster = { ...options, binary, network, hosts, controlPlane, ...swarmSettings };
  await Promise.all(hosts.map((host) => provisionHost(cluster, host)));
  const first = hostOf(cluster, 'host-1');
  await mustAnswer(cluster, first, 'GET', '/v1/cluster/init?cluster_id=lab', [200]);
  for (const host of hosts.slice(1)) await joinHost(cluster, first, host);
  await waitHealthy(cluster, first);
  await settleCluster(cluster);
  return cluster;
}

/** Boots one more server, which has not joined the cluster. */
export async function createSpareServer(cluster: SystemdCluster): Promise<Host> {
  const host = await createHost(cluster.network, cluster.hosts.length + 1, 'server', cluster);
  await provisionHost(cluster, host);
  return host;
}

async function createHost(
  network: Network,
  number: number,
  mode: Host['mode'],
  { ipv6 }: ClusterOptions,
): Promise<Host> {
  const machine = await createMachine(network, `host-${number}`, number, false);
  const address = ipv6 ? `fd00:99::${number}` : machine.address;
  return {
    id: machine.name,
    mode,
    addresses: [address],
    dataDirectory: '/var/lib/pgedge-control-plane',
    ports: { api: 3000, etcdClient: 2379, etcdPeer: 2380 },
    service: unit,
    machine: { ...machine, address },
    // Required by the shared type, and unused here.
    swarm: 'worker',
    swarmAddress: '',
  };
}

async function provisionHost(cluster: SystemdCluster, host: Host): Promise<void> {
  await installHost(cluster, host);
  await installPostgres(host.machine, cluster.distribution);
  await enableControlPlane(cluster, host);
}

/** Boots a new machine in place of a lost one, with nothing but the Control Plane's package. */
export async function replaceHost(cluster: SystemdCluster, host: Host): Promise<void> {
  await replaceMachine(host.machine);
  await installHost(cluster, host);
}

export async function enableControlPlane(cluster: SystemdCluster, host: Host): Promise<void> {
  await configureControlPlane(host);
  await run(host.machine, ['systemctl', 'enable', '--now', unit]);
  await waitUninitialised(cluster, host);
  await settleDisks([host.machine]);
}

async function installHost(cluster: SystemdCluster, host: Host): Promise<void> {
  const timeZone = cluster.timeZone ?? timeZones[cluster.hosts.indexOf(host)] ?? 'UTC';
  await installSystem(host.machine, cluster.distribution, timeZone, cluster.binary);
  await bootMachine(host.machine);
}
