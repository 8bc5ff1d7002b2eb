// Installs PostgreSQL and a pinned Patroni.

import { createHash } from 'node:crypto';
import { access, mkdir, mkdtemp, readdir, readFile, rename, rm } from 'node:fs/promises';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { $ } from 'zx';
import { installPackages } from '../../tools/install-packages.ts';

/** The programs of an instance. Machines share this computer's /usr, so `postgres` is valid there. */
export type Software = {
  /** Folder of initdb, postgres and psql. */
  readonly postgres: string;
  /** Folder of Python packages, to be copied onto each machine. */
  readonly patroni: string;
};

/** Debian's own Python: the one that machines see too. */
export const python = '/usr/bin/python3';

const requirements = fileURLToPath(new URL('./requirements.txt', import.meta.url));
const cache = fileURLToPath(new URL('../../../.cache/', import.meta.url));
const versions = '/usr/lib/postgresql';

/**
 * Installs PostgreSQL from Debian, and Patroni from PyPI below `.cache`, where they are missing.
 *
 * @throws if it cannot install them, naming the packages.
 */
export async function installDatabases(): Promise<Software> {
  return { postgres: await installPostgres(), patroni: await installPatroni() };
}

/** Returns the folder of its programs. */
export async function installPostgres(): Promise<string> {
  if ((await newestPostgres()) === null) await installPackages('postgresql');
  const postgres = await newestPostgres();
  if (postgres === null) throw new Error(`no PostgreSQL below ${versions}`);
  return postgres;
}

/** `/usr/lib/postgresql/15/bin`, or null where there is no server. */
async function newestPostgres(): Promise<string | null> {
  const numbers = (await readdir(versions).catch(() => [])).map(Number).sort((a, b) => b - a);
  for (const number of numbers) {
    const folder = join(versions, String(number), 'bin');
    if (await exists(join(folder, 'postgres'))) return folder;
  }
  return null;
}

/** The directory is named after a digest of the pinned versions, so new pins get a new one. */
async function installPatroni(): Promise<string> {
  const digest = createHash('sha256').update(await readFile(requirements));
  const goal = join(cache, `patroni-${digest.digest('hex').slice(0, 12)}`);
  if (await exists(goal)) return goal;
  if (!(await exists('/usr/share/doc/python3-pip'))) await installPackages('python3-pip');
  await mkdir(cache, { recursive: true });
  const fresh = await mkdtemp(join(cache, 'patroni-new-'));
  const exactly = ['--no-deps', '--require-hashes', '--no-build-isolation'];
  await $({
    quiet: true,
  })`${python} -m pip install --quiet --target ${fresh} ${exactly} --requirement ${requirements}`;
  // mkdtemp restricts it to root, but the postgres user must read it on the machines.
  await $({ quiet: true })`chmod 755 ${fresh}`;
  await rename(fresh, goal).catch(async (error: unknown) => {
    // Another lane may have installed the same versions in the meantime.
    if (!(await exists(goal))) throw error;
    await rm(fresh, { recursive: true });
  });
  return goal;
}

function exists(path: string): Promise<boolean> {
  return access(path).then(
    () => true,
    () => false,
  );
}
