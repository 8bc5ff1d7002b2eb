// Turns a pinned go.mod into a directory of tools; the one in this folder: etcd and its commands.

import { createHash } from 'node:crypto';
import { chmod, mkdir, mkdtemp, readFile, rename, rm, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { $ } from 'zx';

const here = fileURLToPath(new URL('.', import.meta.url));
const cache = fileURLToPath(new URL('../../.cache/', import.meta.url));

/** Binaries that are built from one pinned go.mod. */
export type PinnedTools = {
  /** The directory of the go.mod. */
  readonly from: string;
  /** The directory below `.cache` that receives the binaries. */
  readonly into: string;
  /** Go package and use of cgo, by the name each binary gets. */
  readonly packages: Readonly<Record<string, { readonly source: string; readonly cgo: boolean }>>;
  /** Files below `from`. A change in one of them means that everything is built again. */
  readonly sources: readonly string[];
};

/**
 * Builds etcd, etcdctl and etcdutl 3.6, and our recorder of program starts.
 *
 * @returns the absolute path of the directory that holds the binaries.
 */
export const buildTools = (): Promise<string> =>
  buildPinned({
    from: here,
    into: 'tools',
    packages: {
      etcd: { source: 'go.etcd.io/etcd/server/v3', cgo: false },
      etcdctl: { source: 'go.etcd.io/etcd/etcdctl/v3', cgo: false },
      etcdutl: { source: 'go.etcd.io/etcd/etcdutl/v3', cgo: false },
      'exec-recorder': { source: './exec-recorder', cgo: false },
    },
    sources: ['go.mod', 'go.sum', 'exec-recorder/main.go'],
  });

/**
 * Builds pinned tools, unless `.cache` holds what the same sources made and the binaries still have
 * the recorded sums.
 *
 * @returns the absolute path of the directory that holds the binaries.
 */
export async function buildPinned(tools: PinnedTools): Promise<string> {
  const directory = join(cache, tools.into);
  const stamp = join(directory, 'SHA256SUMS');
  const names = Object.keys(tools.packages);
  const pins = await digestOf(...tools.sources.map((name) => join(tools.from, name)));
  const built = await readFile(stamp, 'utf8').catch(() => '');
  if (built === (await sumsOf(directory, names, pins))) return directory;
  await mkdir(cache, { recursive: true });
  const fresh = await mkdtemp(join(cache, `${tools.into}-`));
  for (const [name, { source, cgo }] of Object.entries(tools.packages)) {
    const shell = $({ cwd: tools.from, quiet: true, env: buildGoEnvironment({ cgo }) });
    await shell`go build -o ${join(fresh, name)} ${source}`;
  }
  await chmod(fresh, 0o755);
  await writeFile(join(fresh, 'SHA256SUMS'), await sumsOf(fresh, names, pins));
  await rm(directory, { recursive: true, force: true });
  await rename(fresh, directory);
  return directory;
}

/** Builds share compiled packages only if their flags are the same. Ours need no debug information. */
export function buildGoEnvironment({ cgo }: { readonly cgo: boolean }): NodeJS.ProcessEnv {
  return {
    ...process.env,
    CGO_ENABLED: cgo ? '1' : '0',
    GOFLAGS: '-mod=readonly -buildvcs=false -trimpath -gcflags=all=-dwarf=false -ldflags=-s',
    GOGC: '400', // trades the compiler's memory for time
  };
}

/** The first line names the sources, the others are `sha256  name` of each binary that exists. */
async function sumsOf(directory: string, names: readonly string[], pins: string): Promise<string> {
  const lines = [`${pins}  sources`];
  for (const name of names) {
    const path = join(directory, name);
    lines.push(`${await digestOf(path).catch(() => 'missing')}  ${name}`);
  }
  return `${lines.join('\n')}\n`;
}

async function digestOf(...paths: readonly string[]): Promise<string> {
  const hash = createHash('sha256');
  for (const path of paths) hash.update(await readFile(path));
  return hash.digest('hex');
}

if (import.meta.main) console.log(await buildTools());
