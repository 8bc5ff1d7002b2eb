// The image of the lab's own Postgres instances.

import { mkdir, mkdtemp, rm, symlink } from 'node:fs/promises';
import { join } from 'node:path';
import { $ } from 'zx';
import type { Software } from './install.ts';

/**
 * Packs a root file system with psql and busybox for `docker import`, and returns its path. That is enough
 * for the scripts' queries. An instance mounts its machine's /usr over it, to get Postgres and Python.
 */
export async function packImage(software: Software, directory: string): Promise<string> {
  const shell = $({ quiet: true });
  const root = await mkdtemp(join(directory, 'postgres-image-'));
  for (const name of ['bin', 'lib', 'lib64']) {
    await mkdir(join(root, 'usr', name), { recursive: true });
    await symlink(`usr/${name}`, join(root, name));
  }
  const psql = join(software.postgres, 'psql');
  const libraries = (await shell`ldd ${psql}`).stdout.match(/\/\S+/gu) ?? [];
  const files = [psql, ...libraries, '/usr/bin/busybox', '/etc/passwd', '/etc/group'];
  for (const file of files) await shell`install -D ${file} ${join(root, file)}`;
  await shell`chroot ${root} /usr/bin/busybox --install -s /usr/bin`;
  await shell`install -d -m 1777 ${root}/tmp ${root}/var/run/postgresql`;
  await shell`chmod 755 ${root}`;
  await shell`tar -C ${root} -cf ${root}.tar .`;
  await rm(root, { recursive: true });
  return `${root}.tar`;
}
