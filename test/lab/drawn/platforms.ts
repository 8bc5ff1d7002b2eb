// What a drawn incident does differently on Swarm and on systemd.

import { buildTools } from '../../tools/build.ts';
import { type Cluster, hostOf, settleCluster, waitHealthy } from '../cluster.ts';
import { dockerEngine } from '../engine/build.ts';
import { packControlPlane } from '../image.ts';
import { keepLogs } from '../logs.ts';
import { copyIn, createNetwork, run, sharedFolder } from '../machines.ts';
import type { Bundle } from '../operator.ts';
import { meetRequirements } from '../requirements.ts';
import { createSpockCluster, pullImages, upgradeSpockCluster } from '../spock/cluster.ts';
import { clientEnvironment, type Database, withBackups } from '../spock/databases.ts';
import { type Access, swarmAccess } from '../spock/incident.ts';
import { deliverBundle, directory, shortenRevival, updateStackFiles } from '../spock/recovery.ts';
import { replaceHost as replaceSwarmHost, type Stage, servers } from '../stage.ts';
import type { State } from '../state.ts';
import { createSystemdCluster, enableControlPlane, replaceHost } from '../systemd/cluster.ts';
import { saveJournals } from '../systemd/journals.ts';
import {
  bootMachine,
  installPostgres,
  installRequirements,
  postgresPrefix,
  unit,
} from '../systemd/machines.ts';
import { compileBundle, copyBundle } from '../systemd/operator.ts';
import type { Draw, DrawnDatabase } from './draw.ts';

/** A running cluster. */
export type Installation = Access & {
  readonly cluster: Cluster;
  /** Adds what the orchestrator needs in a spec. */
  readonly specify: (database: DrawnDatabase) => Database;
  /** Where Postgres sees the machines' shared folder. */
  readonly backupFolder: string;
  /** Compiles the bundle, and copies it to every host. */
  readonly deliverBundle: () => Promise<Bundle>;
  /** Boots a new machine with the software that the runbook lists, and with the bundle. */
  readonly replace: (host: string, bundle: Bundle) => Promise<void>;
  /** Moves every host to another Control Plane binary. New machines get that one too. */
  readonly upgrade: (binary: string) => Promise<void>;
};

export type Platform = {
  readonly name: 'swarm' | 'systemd';
  readonly meetRequirements: () => Promise<void>;
  readonly install: (
    state: State,
    stage: Pick<Stage, 'name' | 'note'>,
    draw: Draw,
    binary: string,
  ) => Promise<Installation>;
  /** Saves the machines' logs next to a stage's transcripts. */
  readonly keepLogs: (stageName: string, state: State) => Promise<unknown>;
};

export const swarm: Platform = {
  name: 'swarm',
  meetRequirements: () => meetRequirements('current'),
  keepLogs,
  async install(state, { name, note }, draw, binary) {
    const network = await createNetwork(
      state,
      await buildTools(),
      await dockerEngine('current'),
      false,
    );
    const stage = { name, note, network, controlPlane: await packControlPlane(binary) };
    const hosts = servers(draw.servers.length + draw.clients.length).map((host) =>
      draw.clients.includes(host.id) ? { ...host, mode: 'client' as const } : host,
    );
    const cluster = await createSpockCluster(stage, hosts);
    await shortenRevival(cluster);
    return {
      ...swarmAccess(stage, cluster),
      cluster,
      specify: ({ id, nodes }) => ({
        id,
        nodes,
        spec: { orchestrator_opts: withBackups.orchestrator_opts },
      }),
      backupFolder: '/backups',
      deliverBundle: async () => {
        await updateStackFiles(cluster);
        return deliverBundle(cluster, directory);
      },
      replace: async (host, bundle) => {
        await replaceSwarmHost(stage, cluster, host, bundle);
        await pullImages(cluster, host);
      },
      upgrade: async (newer) => {
        await updateStackFiles(cluster);
        await upgradeSpockCluster(cluster, await packControlPlane(newer));
      },
    };
  },
};

export const systemd: Platform = {
  name: 'systemd',
  meetRequirements: installRequirements,
  keepLogs: saveJournals,
  async install(state, { note }, { servers, clients, distribution }, binary) {
    if (postgresPrefix === undefined) throw new Error('systemd needs PLAN_LAB_POSTGRES');
    const network = await createNetwork(
      state,
      await buildTools(),
      await dockerEngine('debian'),
      false,
    );
    const options = {
      distribution,
      servers: servers.length,
      clients: clients.length,
      timeZone: 'UTC',
    };
    const cluster = await createSystemdCluster(network, binary, options);
    return {
      cluster,
      powerOn: async (hosts) => {
        await Promise.all(hosts.map((id) => bootMachine(hostOf(cluster, id).machine)));
        note(`power back: ${hosts.join(', ')}`);
      },
      queryLocally: async ({ node, host }, sql) => {
        const psql = [
          `${postgresPrefix}/bin/psql`,
          '-XAt',
          '-U',
          'pgedge',
          '-p',
          String(node.port),
        ];
        const argv = [
          'runuser',
          '-u',
          'postgres',
          '--',
          ...psql,
          clientEnvironment.PGDATABASE,
          '-c',
          sql,
        ];
        return (await run(hostOf(cluster, host).machine, argv)).stdout;
      },
      specify: ({ id, nodes }) => ({
        id,
        nodes: nodes.map((node) => ({ ...node, patroni_port: node.port + 3000 })),
      }),
      backupFolder: sharedFolder,
      deliverBundle: async () => ({ directory: await compileBundle(cluster), scripts: [] }),
      replace: async (id) => {
        const host = hostOf(cluster, id);
        await replaceHost(cluster, host);
        await installPostgres(host.machine, distribution);
        await enableControlPlane(cluster, host);
        await copyBundle(cluster, host);
        note(`replaced by a new machine: ${id}`);
      },
      upgrade: async (newer) => {
        cluster.binary = newer;
        for (const host of cluster.hosts) {
          await copyIn(host.machine, newer, '/root/upgrade');
          await run(host.machine, ['mv', '/root/upgrade', '/usr/sbin/pgedge-control-plane']);
          await run(host.machine, ['systemctl', 'restart', unit]);
          await waitHealthy(cluster, host);
        }
        await settleCluster(cluster);
      },
    };
  },
};
