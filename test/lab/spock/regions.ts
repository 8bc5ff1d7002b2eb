// The cluster that upstream recommends: three regions, each with a server and a client host.

import { join } from 'node:path';
import { type Cluster, type HostSpec, hostOf } from '../cluster.ts';
import { outside, portOf, until } from '../machines.ts';
import { servers } from '../stage.ts';
import { type Database, ownImage, withBackups } from './databases.ts';
import { startServer } from './registry.ts';

/** host-4 is in the region of host-1, and so on. */
export const regionalHosts: readonly HostSpec[] = servers(6).map((host) =>
  host.number > 3 ? { ...host, mode: 'client' } : host,
);

export const survivingRegion = ['host-1', 'host-4'] as const;

/** db2 has no instance on any server, and an image of its own. */
export const regionalDatabases: readonly Database[] = [
  {
    id: 'db1',
    nodes: [
      { name: 'n1', port: 5432, host_ids: ['host-4', 'host-1'] },
      { name: 'n2', port: 5433, host_ids: ['host-2', 'host-5'] },
      { name: 'n3', port: 5434, host_ids: ['host-3'] },
    ],
    spec: withBackups,
  },
  {
    id: 'db2',
    nodes: [1, 2, 3].map((n) => ({ name: `n${n}`, port: 5440, host_ids: [`host-${n + 3}`] })),
    spec: { orchestrator_opts: { swarm: { image: ownImage } } },
  },
];

export const hasRegions = ({ hosts }: Cluster): boolean => hosts.length === regionalHosts.length;

const oneWayMilliseconds = 40;

/** Moves the surviving region to a bridge of its own, behind a slow link. VDE needs no support from the kernel. */
export async function separateRegions(cluster: Cluster): Promise<void> {
  const { network } = cluster;
  const socket = join(network.state.directory, 'link');
  const configure = async (commands: readonly string[]): Promise<void> => {
    const stdin = `${commands.join('\n')}\n`;
    const { status, stderr } = await outside(network, ['ip', '-batch', '-'], { stdin });
    if (status !== 0) throw new Error(`could not separate the regions: ${stderr}`);
  };
  await configure([
    'link add lab1 up type bridge',
    ...[0, 1].flatMap((n) => [`tuntap add tap${n} mode tap`, `link set tap${n} master lab${n} up`]),
  ]);
  // VDE's programs exit at the end of their input, which a pipe that they hold themselves never reaches.
  const start = (...argv: readonly string[]) =>
    startServer(network, ['bash', '-c', 'exec "$@" <> <(:)', 'bash', ...argv]);
  await start('vde_switch', '--hub', '--tap=tap0', `--sock=${socket}`);
  await until('the link (Debian packages vde-switch and vde-wirefilter)', 10, async () => {
    const { status } = await outside(network, ['test', '-S', join(socket, 'ctl')]);
    return status === 0 || null;
  });
  await start('wirefilter', '-v', `${socket}:tap://tap1`, '-d', String(oneWayMilliseconds));
  await configure(
    survivingRegion.map((id) => `link set ${portOf(hostOf(cluster, id).machine)} master lab1`),
  );
}
