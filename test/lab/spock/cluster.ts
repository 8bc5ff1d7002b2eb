// A lab cluster whose Control Plane can create real databases: it pulls Postgres from a local registry.

import { spawn } from 'node:child_process';
import { copyFile, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { $, which } from 'zx';
import { type Cluster, createCluster, hostOf } from '../cluster.ts';
import { copyIn, type Network, outside, run, until } from '../machines.ts';
import { type Stage, servers } from '../stage.ts';
import { recordProcess } from '../state.ts';

const imageName = 'pgedge-postgres:lab';

/** Hosts that use the root file system in `PLAN_LAB_POSTGRES_IMAGE` for their databases. */
export async function createSpockCluster(stage: Stage, hosts = servers(3)): Promise<Cluster> {
  const image = process.env.PLAN_LAB_POSTGRES_IMAGE;
  if (image === undefined || stage.controlPlane.name === 'stand-in') {
    throw new Error('this scenario needs PLAN_LAB_CONTROL_PLANE and PLAN_LAB_POSTGRES_IMAGE');
  }
  const registry = await startRegistry(stage.network);
  const { engine } = stage.network;
  const nameServer = await startNameServer(stage.network);
  const options = [...engine.options, '--insecure-registry', registry, '--dns', nameServer];
  const cluster = await createCluster(
    { ...stage.network, engine: { ...engine, options } },
    { ...stage.controlPlane, image: await addVersionManifest(stage) },
    hosts,
    {
      environment: {
        PGEDGE_DOCKER_SWARM__IMAGE_REPOSITORY_HOST: registry,
        PGEDGE_DOCKER_SWARM__MANIFEST_PATH: '/versions.json',
      },
    },
  );
  const { machine } = hostOf(cluster, 'host-1');
  const tag = `${registry}/${imageName}`;
  await copyIn(machine, image, '/var/tmp/postgres.tar');
  const settings = ['--change', 'USER postgres', '--change', 'ENV LANG=C.UTF-8'];
  await run(machine, ['docker', 'import', ...settings, '/var/tmp/postgres.tar', tag]);
  await run(machine, ['rm', '/var/tmp/postgres.tar']);
  await run(machine, ['docker', 'push', tag]);
  await Promise.all(cluster.hosts.map(({ id }) => pullPostgres(cluster, id)));
  return cluster;
}

/** Pulls the image ahead of time, so that no measurement includes the download. */
export async function pullPostgres(cluster: Cluster, hostId: string): Promise<void> {
  const tag = `${registryAddress(cluster.network)}/${imageName}`;
  await run(hostOf(cluster, hostId).machine, ['docker', 'pull', tag]);
}

const registryAddress = (network: Network): string => `${network.prefix}.254:5000`;

async function startRegistry(network: Network): Promise<string> {
  const address = registryAddress(network);
  const file = join(network.state.directory, 'registry.yml');
  const storage = { filesystem: { rootdirectory: join(network.state.directory, 'registry') } };
  await writeFile(file, JSON.stringify({ version: '0.1', storage, http: { addr: address } }));
  await startServer(network, ['docker-registry', 'serve', file]);
  await until('the registry (Debian package docker-registry)', 30, async () => {
    const { status } = await outside(network, ['curl', '--fail', `http://${address}/v2/`]);
    return status === 0 || null;
  });
  return address;
}

/** Answers that no name exists. Without an answer, each lookup of a lost instance would take 10 s. */
async function startNameServer(network: Network): Promise<string> {
  const address = `${network.prefix}.254`;
  const dnsmasq = await which('dnsmasq').catch(() => {
    throw new Error('this scenario needs dnsmasq (Debian package dnsmasq-base)');
  });
  await startServer(network, [
    dnsmasq,
    '--no-daemon',
    '--conf-file=/dev/null',
    '--no-resolv',
    '--no-hosts',
    '--address=/#/',
    `--listen-address=${address}`,
  ]);
  return address;
}

/** Runs a program in the lab's network until the lab is cleaned up. */
export async function startServer(network: Network, argv: readonly string[]): Promise<void> {
  const { pid } = spawn('nsenter', ['--target', String(network.pid), '--net', ...argv], {
    detached: true,
    stdio: 'ignore',
  });
  if (pid === undefined) throw new Error('cannot start nsenter');
  await recordProcess(network.state, pid);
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
