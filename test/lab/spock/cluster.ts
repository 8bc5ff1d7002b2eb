// A lab cluster that is installed as the Control Plane's guide says, and can create real databases.

import {
  ask,
  type Cluster,
  controlPlaneImage,
  createCluster,
  deployStack,
  type Host,
  hostOf,
  importImage,
  settleCluster,
  stackFile,
  waitHealthy,
} from '../cluster.ts';
import type { ControlPlane } from '../image.ts';
import { copyIn, run, until } from '../machines.ts';
import { type Stage, servers } from '../stage.ts';
import { ownImage } from './databases.ts';
import {
  makeMultiPlatform,
  readOfflineSetUp,
  registryName,
  serveManifest,
  startRegistry,
} from './registry.ts';

const imageName = 'pgedge-postgres:lab';
const postgresImages = [`${registryName}/${imageName}`, ownImage];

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
  const files = {
    ...(await startRegistry(stage.network)),
    ...withMemory(2),
    ...(await readOfflineSetUp()),
  };
  const environment = {
    PGEDGE_DOCKER_SWARM__IMAGE_REPOSITORY_HOST: registryName,
    PGEDGE_DOCKER_SWARM__MANIFEST_URL: await serveManifest(stage.network, buildManifest()),
  };
  return createCluster({ ...stage.network, files }, stage.controlPlane, hosts, {
    environment,
    publish: (cluster) => publishImages(cluster, image),
  });
}

/** Every host ends up with the Control Plane's image as Swarm pulls it: by its digest, without the tag. */
async function publishImages(cluster: Cluster, postgresRoot: string): Promise<void> {
  const { machine } = hostOf(cluster, 'host-1');
  await copyIn(machine, postgresRoot, '/var/tmp/postgres.tar');
  const settings = ['--change', 'USER postgres', '--change', 'ENV LANG=C.UTF-8'];
  for (const image of postgresImages) {
    await run(machine, ['docker', 'import', ...settings, '/var/tmp/postgres.tar', image]);
    await run(machine, ['docker', 'push', image]);
  }
  await run(machine, ['rm', '/var/tmp/postgres.tar']);
  await publishControlPlane(cluster);
}

async function publishControlPlane(cluster: Cluster): Promise<void> {
  const { machine } = hostOf(cluster, 'host-1');
  await importImage(cluster, machine);
  await run(machine, ['docker', 'push', controlPlaneImage]);
  await run(machine, ['docker', 'rmi', controlPlaneImage]);
  const digest = await makeMultiPlatform(cluster.network, controlPlaneImage);
  await Promise.all(
    cluster.hosts.map(({ id }) => pullImages(cluster, id, `${controlPlaneImage}@${digest}`)),
  );
}

/** Publishes another Control Plane under the same tag, and deploys the stack again. */
export async function upgradeSpockCluster(
  cluster: Cluster,
  controlPlane: ControlPlane,
): Promise<void> {
  const getVersion = async (host: Host) => {
    const { status, text } = await ask(cluster, host, 'GET', '/v1/version');
    return status === 200 ? text : undefined;
  };
  const first = hostOf(cluster, 'host-1');
  const oldVersion = await getVersion(first);
  await publishControlPlane({ ...cluster, controlPlane });
  await deployStack(first, stackFile, true);
  for (const host of cluster.hosts) {
    await until(`the upgrade of ${host.id}`, 300, async () =>
      [undefined, oldVersion].includes(await getVersion(host)) ? null : true,
    );
  }
  await waitHealthy(cluster, first);
  await settleCluster(cluster);
}

/** Swarm pulls nothing on these machines, so no measurement includes a download. */
export async function pullImages(
  cluster: Cluster,
  hostId: string,
  controlPlane = controlPlaneImage,
): Promise<void> {
  const { machine } = hostOf(cluster, hostId);
  for (const image of [controlPlane, ...postgresImages])
    await run(machine, ['docker', 'pull', image]);
}

/** A version manifest that makes our image the default. */
function buildManifest(): string {
  const postgres = {
    postgres_version: process.env.PLAN_LAB_POSTGRES_VERSION ?? '18.6',
    spock_version: '5',
    image: imageName,
    stability: 'stable',
    default: true,
  };
  return JSON.stringify({ schema_version: 1, images: { postgres: [postgres] } });
}
