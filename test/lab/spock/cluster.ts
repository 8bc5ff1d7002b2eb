// A lab cluster whose Control Plane can create real databases: it pulls Postgres from a local registry.

import { copyFile, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { $ } from 'zx';
import { type Cluster, controlPlaneImage, createCluster, hostOf } from '../cluster.ts';
import { copyIn, run } from '../machines.ts';
import { type Stage, servers } from '../stage.ts';
import { readOfflineSetUp, registryName, startRegistry } from './registry.ts';

const imageName = 'pgedge-postgres:lab';
const tag = `${registryName}/${imageName}`;

/** The Control Plane derives settings such as max_connections from what Docker reads there. */
export const withMemory = (gigabytes: number) => ({
  '/etc/meminfo': `MemTotal: ${gigabytes * 2 ** 20} kB\n`,
});

/** Hosts that use the root file system in `PLAN_LAB_POSTGRES_IMAGE` for their databases. */
export async function createSpockCluster(stage: Stage, hosts = servers(3)): Promise<Cluster> {
  const image = process.env.PLAN_LAB_POSTGRES_IMAGE;
  if (image === undefined || stage.controlPlane.name === 'stand-in') {
    throw new Error('this scenario needs PLAN_LAB_CONTROL_PLANE and PLAN_LAB_POSTGRES_IMAGE');
  }
  const address = await startRegistry(stage.network);
  const { engine } = stage.network;
  const options = [...engine.options, '--insecure-registry', `${address}/32`];
  const files = {
    '/etc/resolv.conf': `nameserver ${address}\n`,
    ...withMemory(2),
    ...(await readOfflineSetUp()),
  };
  const cluster = await createCluster(
    { ...stage.network, engine: { ...engine, options }, files },
    { ...stage.controlPlane, image: await addVersionManifest(stage) },
    hosts,
    {
      environment: {
        PGEDGE_DOCKER_SWARM__IMAGE_REPOSITORY_HOST: registryName,
        PGEDGE_DOCKER_SWARM__MANIFEST_PATH: '/versions.json',
      },
    },
  );
  const { machine } = hostOf(cluster, 'host-1');
  await copyIn(machine, image, '/var/tmp/postgres.tar');
  const settings = ['--change', 'USER postgres', '--change', 'ENV LANG=C.UTF-8'];
  await run(machine, ['docker', 'import', ...settings, '/var/tmp/postgres.tar', tag]);
  await run(machine, ['rm', '/var/tmp/postgres.tar']);
  for (const each of [tag, controlPlaneImage]) await run(machine, ['docker', 'push', each]);
  await Promise.all(cluster.hosts.map(({ id }) => pullPostgres(cluster, id)));
  return cluster;
}

/** Pulls the image ahead of time, so that no measurement includes the download. */
export async function pullPostgres(cluster: Cluster, hostId: string): Promise<void> {
  await run(hostOf(cluster, hostId).machine, ['docker', 'pull', tag]);
}

/** Returns a copy of the Control Plane image with a manifest that makes our image the default. */
async function addVersionManifest({ network, controlPlane }: Stage): Promise<string> {
  const { directory } = network.state;
  const postgres = {
    postgres_version: process.env.PLAN_LAB_POSTGRES_VERSION ?? '18.4',
    spock_version: '5',
    image: imageName,
    stability: 'stable',
    default: true,
  };
  const manifest = { schema_version: 1, images: { postgres: [postgres] } };
  await writeFile(join(directory, 'versions.json'), JSON.stringify(manifest));
  const image = join(directory, 'control-plane.tar');
  await copyFile(controlPlane.image, image);
  await $`tar --append --file ${image} --directory ${directory} ./versions.json`;
  return image;
}
