// A machine outside the cluster that receives backups by rsync over SSH.

import { cp, mkdir, readdir, readFile, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import type { Cluster, Host } from './cluster.ts';
import { createMachine, type Machine, powerOn, rootOf, run } from './machines.ts';

export type BackupServer = {
  readonly machine: Machine;
  /** The inventory's `before.rsync`. */
  readonly target: string;
};

const folder = '/srv/backups/';
const userKey = '/root/.ssh/id_ed25519';

/** Starts the server, and lets root on each of the cluster's hosts log in to it. */
export async function startBackupServer({ network, hosts }: Cluster): Promise<BackupServer> {
  const machine = await createMachine(network, 'backups', 200, false);
  await mkdir(join(rootOf(machine), folder));
  await writeFile(join(rootOf(machine), 'etc/shells'), '/bin/bash\n');
  await powerOn(machine);
  const hostKey = '/root/host-key';
  const { stdout } = await run(machine, ['dropbearkey', '-t', 'ed25519', '-f', hostKey]);
  const knownHost = `${machine.address} ${/^ssh-ed25519 \S+/mu.exec(stdout)?.[0]}\n`;

  const publicKeys: string[] = [];
  for (const host of hosts) {
    await writeSshFile(host.machine, 'known_hosts', knownHost);
    await run(host.machine, ['ssh-keygen', '-t', 'ed25519', '-N', '', '-f', userKey]);
    publicKeys.push(await readFile(join(rootOf(host.machine), `${userKey}.pub`), 'utf8'));
  }
  await writeSshFile(machine, 'authorized_keys', publicKeys.join(''));
  await run(machine, ['dropbear', '-s', '-r', hostKey]);
  return { machine, target: `${machine.address}:${folder}` };
}

/** Copies the one file that a host has sent into `directory`, and returns its name. */
export async function fetchOffHostCopy(
  { machine }: BackupServer,
  host: Host,
  directory: string,
): Promise<string> {
  const share = join(rootOf(machine), folder);
  const files = (await readdir(share)).filter((name) => name.includes(`-${host.id}-`));
  const [file] = files;
  if (files.length !== 1 || !file?.endsWith('.tar.age')) {
    throw new Error(`expected one encrypted archive from ${host.id}, found: ${files.join(', ')}`);
  }
  await cp(join(share, file), join(directory, file));
  return file;
}

async function writeSshFile(machine: Machine, name: string, text: string): Promise<void> {
  const directory = join(rootOf(machine), 'root/.ssh');
  await mkdir(directory, { recursive: true, mode: 0o700 });
  await writeFile(join(directory, name), text, { mode: 0o600 });
}
