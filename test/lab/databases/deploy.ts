// Deploys a Postgres instance as the Control Plane does: folders, an etcd login and a Swarm service.

import assert from 'node:assert/strict';
import { randomBytes } from 'node:crypto';
import { mkdir, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { type Cluster, etcdctl, hostOf } from '../cluster.ts';
import { copyIn, rootOf, run } from '../machines.ts';
import { python, type Software } from './install.ts';
import {
  buildPatroniConfig,
  databaseId,
  folderOf,
  folders,
  type Instance,
  scope,
} from './layout.ts';

/** What every instance is made of. The paths are on this computer. */
export type Parts = {
  readonly software: Software;
  readonly image: string;
  readonly certificates: string;
};

const imageName = 'lab/postgres:1';

export async function deployInstance(
  cluster: Cluster,
  instance: Instance,
  parts: Parts,
): Promise<void> {
  const password = await createEtcdUser(cluster, instance);
  await installSoftware(instance, parts);
  await createFolders(instance, parts, buildPatroniConfig(cluster, instance, password));
  await createService(cluster, instance);
}

/** Returns the password of a new user that may only use the node's keys. */
async function createEtcdUser(cluster: Cluster, { id }: Instance): Promise<string> {
  const name = `instance-${id}`;
  const password = randomBytes(16).toString('hex');
  for (const argv of [
    ['role', 'add', name],
    ['role', 'grant-permission', name, '--prefix', 'readwrite', `/patroni/${scope}/`],
    ['user', 'add', name, '--interactive=false'],
    ['user', 'grant-role', name, name],
  ]) {
    const { status, stderr } = await etcdctl(hostOf(cluster, 'host-1'), argv, {
      stdin: `${password}\n`,
    });
    assert.equal(status, 0, `etcdctl ${argv.join(' ')}: ${stderr}`);
  }
  return password;
}

async function installSoftware(
  { host: { machine } }: Instance,
  { software, image }: Parts,
): Promise<void> {
  await copyIn(machine, software.patroni, '/opt/patroni');
  await copyIn(machine, image, '/var/tmp/postgres.tar');
  const settings = ['-c', 'USER postgres', '-c', `ENV PATH=${software.postgres}:/usr/bin`];
  await run(machine, ['docker', 'import', ...settings, '/var/tmp/postgres.tar', imageName]);
  await run(machine, ['rm', '/var/tmp/postgres.tar']);
}

async function createFolders(
  instance: Instance,
  { certificates }: Parts,
  config: string,
): Promise<void> {
  const { machine, dataDirectory } = instance.host;
  const folder = folderOf(instance);
  const paths = folders.map((name) => join(folder, name));
  for (const path of paths) await mkdir(join(rootOf(machine), path), { recursive: true });
  await writeFile(join(rootOf(machine), folder, 'configs/patroni.yaml'), config);
  await copyIn(machine, certificates, join(folder, 'certificates/postgres'));
  await copyIn(
    machine,
    join(rootOf(machine), dataDirectory, 'certificates'),
    join(folder, 'certificates/etcd'),
  );
  await run(machine, ['chown', '--recursive', 'postgres:', ...paths]);
  await run(machine, ['chmod', '--recursive', 'go=', ...paths]);
}

async function createService(cluster: Cluster, instance: Instance): Promise<void> {
  const { id, host } = instance;
  const labels = [
    `pgedge.host.id=${host.id}`,
    `pgedge.database.id=${databaseId}`,
    `pgedge.instance.id=${id}`,
    'pgedge.node.name=n1',
    'pgedge.component=postgres',
  ];
  const mounts = [
    ...folders.map((name) => `source=${join(folderOf(instance), name)},target=/opt/pgedge/${name}`),
    ...['/usr', '/opt/patroni'].map((path) => `source=${path},target=${path},readonly`),
  ];
  await run(hostOf(cluster, 'host-1').machine, [
    ...['docker', 'service', 'create', '--detach', '--no-resolve-image', '--name', id],
    ...['--network', 'host', '--constraint', `node.id==${cluster.nodeIds.get(host.id)}`],
    ...labels.flatMap((label) => ['--label', label, '--container-label', label]),
    ...mounts.flatMap((mount) => ['--mount', `type=bind,${mount}`]),
    ...['--env', 'PYTHONPATH=/opt/patroni', imageName],
    ...[python, '-m', 'patroni', '/opt/pgedge/configs/patroni.yaml'],
  ]);
}
