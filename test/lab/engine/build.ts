// Builds the Docker engine for the lab's machines, unless Debian's is used.

import { fileURLToPath } from 'node:url';
import { $ } from 'zx';
import { buildPinned } from '../../tools/build.ts';

/** The Docker engine of the lab's machines. */
export type Engine = {
  readonly name: 'debian' | 'current';
  /** Directory of dockerd, containerd and runc, or null for those of the outer computer. */
  readonly directory: string | null;
  readonly options: readonly string[];
};

/**
 * Debian's engine as it is installed, or a current one: dockerd and runc built from the go.mod in
 * this folder, with the containerd 2 of Debian testing. Like a new installation, it uses the containerd image store.
 */
export async function dockerEngine(name: Engine['name']): Promise<Engine> {
  if (name === 'debian') return { name, directory: null, options: [] };
  const directory = await buildPinned({
    from: fileURLToPath(new URL('.', import.meta.url)),
    into: 'engine',
    packages: {
      dockerd: { source: 'github.com/moby/moby/v2/cmd/dockerd', cgo: false },
      runc: { source: 'github.com/opencontainers/runc', cgo: true },
    },
    sources: ['go.mod', 'go.sum'],
  });
  await addContainerd(directory);
  const images = ['--feature', 'containerd-snapshotter=true'];
  // Debian's docker-proxy is too old for this engine.
  const ports = ['--userland-proxy=false'];
  // runc is built without seccomp.
  return { name, directory, options: [...images, ...ports, '--seccomp-profile', 'unconfined'] };
}

async function addContainerd(directory: string): Promise<void> {
  const [script, unpacked] = ['../../packages.sh', '../../../.cache/containerd'].map((path) =>
    fileURLToPath(new URL(path, import.meta.url)),
  );
  await $`bash ${script} ${unpacked} forky containerd`;
  await $`cp --update ${unpacked}/usr/bin/containerd{,-shim-runc-v2} ${directory}`;
}
