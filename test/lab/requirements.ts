// Installs the Debian packages that the lab needs, or names them.

import { existsSync } from 'node:fs';
import { readFile } from 'node:fs/promises';
import { $, which } from 'zx';
import { installPackages } from '../tools/install-packages.ts';
import type { Engine } from './engine/build.ts';

/** Command to look for, and the Debian packages that bring it. */
const needed: Readonly<Record<string, string>> = {
  age: 'age',
  busybox: 'busybox-static',
  curl: 'curl',
  docker: 'docker.io',
  dockerd: 'docker.io',
  dropbear: 'dropbear-bin',
  ip: 'iproute2',
  iptables: 'iptables',
  jq: 'jq',
  nsenter: 'util-linux',
  openssl: 'openssl',
  rsync: 'rsync',
  setpriv: 'util-linux',
  ssh: 'openssh-client',
  unshare: 'util-linux',
};

/** What building the current Docker engine needs too: runc uses cgo. */
const neededForEngine: Readonly<Record<string, string>> = { gcc: 'gcc libc6-dev' };

/** What disks need to lose unsynced writes. That is of no use on a kernel without loop devices. */
const neededForDisks: Readonly<Record<string, string>> = { xfs_io: 'xfsprogs', losetup: 'mount' };

/**
 * Installs what the lab needs, as root on Debian.
 *
 * @throws if it cannot install them, naming the packages.
 */
export async function meetRequirements(engine: Engine['name']): Promise<void> {
  if (process.platform !== 'linux') throw new Error('the lab needs Linux');
  if (process.getuid?.() !== 0) throw new Error('the lab needs root: sudo npm run lab');
  const wanted = {
    ...needed,
    ...(engine === 'current' ? neededForEngine : {}),
    ...(existsSync('/dev/loop-control') ? neededForDisks : {}),
  };
  const packages = await missing(wanted);
  if (packages.length === 0) return;
  await installPackages(...packages);
  const still = await missing(wanted);
  if (still.length > 0) throw new Error(`still missing after installing: ${still.join(' ')}`);
}

async function missing(wanted: Readonly<Record<string, string>>): Promise<readonly string[]> {
  const packages = new Set<string>();
  for (const [command, name] of Object.entries(wanted)) {
    if ((await which(command, { nothrow: true })) !== null) continue;
    for (const one of name.split(' ')) packages.add(one);
  }
  const filesystems = await readFile('/proc/filesystems', 'utf8');
  if (!filesystems.includes('overlay')) {
    await $({ quiet: true, nothrow: true })`modprobe overlay`;
  }
  return [...packages].sort();
}
