// Takes backups with a bundle's own scripts and keeps copies outside the machines.

import { mkdir, readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { $ } from 'zx';
import { type Cluster, hostOf } from './cluster.ts';
import { rootOf } from './machines.ts';
import { applyScript, type Operator, scriptOf } from './operator.ts';

/** Runs the backup script on a host and returns the path of the new archive there. */
export async function takeBackup(owner: Operator, hostId: string): Promise<string> {
  const { machine, dataDirectory } = hostOf(owner.cluster, hostId);
  await applyScript(owner, scriptOf(owner.bundle, 'snapshot', hostId).path);
  const record = await readFile(
    join(rootOf(machine), dataDirectory, 'plan-recovery/backup'),
    'utf8',
  );
  const file = /^file (.+)$/mu.exec(record)?.[1];
  if (file === undefined) throw new Error(`${hostId} recorded no backup:\n${record}`);
  return file;
}

/** Creates a directory on the operator's workstation. */
export async function createOffHostDirectory({ network }: Cluster): Promise<string> {
  const directory = join(network.state.directory, 'off-host');
  await mkdir(directory, { recursive: true });
  return directory;
}

/** Writes a new age private key to `file` and returns its public key. */
export async function generateAgeKey(file: string): Promise<string> {
  await $({ quiet: true })`age-keygen -o ${file}`;
  return (await $({ quiet: true })`age-keygen -y ${file}`).stdout.trim();
}
