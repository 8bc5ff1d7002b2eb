// Isolates a drill from the computer that it runs on, in Linux namespaces. See world/sandbox.bash.

import { existsSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { listFiles } from '../bundle/tree.ts';
import { failBecause, type Reason, type Result } from '../diagnostics/result.ts';
import { shell } from '../io/process.ts';
import { type Entry, encodeTarEntry, endOfArchive } from '../pack/tar.ts';
import { packageRoot } from '../package/root.ts';
import { connectSimulation, runOutsideSimulatedHosts } from './world.ts';

const sources = fileURLToPath(new URL('compiler/drill/world/', packageRoot));

const searchPath = ['/usr/local/bin', '/usr/sbin', '/usr/bin', '/sbin', '/bin'];

/** The programs that a drill needs, and that a minimal Linux installation may lack. */
const programs =
  'awk bash cmp find gzip jq mount nsenter openssl pivot_root script setpriv tar unshare'.split(
    ' ',
  );

const variables = [
  `PATH=${searchPath.join(':')}`,
  'OPENSSL_CONF=/etc/ssl/openssl.cnf',
  'WORLD_SHARED=/drill',
  'WORLD=/drill/world',
  'WORLD_MEMORY=/drill/memory',
  'WORLD_SUITE=/drill/suite',
  'WORLD_HOME=/drill/suite/world',
];

const namespaces = ['--user', '--mount', '--net', '--pid', '--ipc', '--uts'];

/**
 * A command prefix that runs the sandbox as the user nobody. It is for drills that root starts, which could otherwise
 * change root's files on the real computer. The prefix keeps CAP_SYS_ADMIN only to create the user namespace. Inside
 * that namespace, the capability gives no power over the real computer.
 */
const becomeNobody = [
  'setpriv',
  '--reuid=65534',
  '--regid=65534',
  '--clear-groups',
  '--inh-caps=+sys_admin',
  '--ambient-caps=+sys_admin',
];

/**
 * Starts a sandbox with an empty simulation. The sandbox ends when `close` is called, or when this process ends for any
 * reason.
 */
export async function openSandbox(): Promise<Result<{ close: () => void }, Reason>> {
  if (process.platform !== 'linux') return failBecause('this is not Linux');
  const missing = programs.filter(
    (name) => !searchPath.some((directory) => existsSync(join(directory, name))),
  );
  if (missing.length > 0)
    return failBecause(`not installed in /usr/bin or /usr/local/bin: ${missing.join(', ')}`);

  const isRoot = process.getuid?.() === 0;
  const script = readFileSync(join(sources, 'sandbox.bash'), 'utf8');
  const unshare = [
    'unshare',
    ...namespaces,
    '--map-root-user',
    '--fork',
    'bash',
    '--norc',
    '-c',
    script,
  ];
  const command = ['env', '-i', ...variables, ...(isRoot ? becomeNobody : []), ...unshare];
  const holder = shell({ cwd: '/', detached: true, stdio: 'pipe' })`${command}`;
  const { value: line } = await holder[Symbol.asyncIterator]().next();
  if (line === undefined)
    return failBecause(`its namespaces could not be set up: ${(await holder).stderr.trim()}`);

  const pid = String(line).trim();
  const enter = [
    'nsenter',
    `--target=${pid}`,
    ...namespaces,
    ...(isRoot ? [] : ['--preserve-credentials']),
  ];
  connectSimulation({
    root: `/proc/${pid}/root/drill/world`,
    command: ['env', '-i', ...variables, ...enter],
  });
  return { ok: true, close: () => holder.stdin.end() };
}

/** Copies the simulation's code into the sandbox, and sets it up there. */
export function installSimulation(): void {
  copyIn(
    '/drill/suite/world',
    listFiles(sources).map((path) => ({
      path,
      mode: 0o755,
      bytes: readFileSync(join(sources, path)),
    })),
  );
  runOutsideSimulatedHosts('source "$WORLD_HOME/suite.bash"; create_suite');
}

/** Copies files into a directory of the sandbox. */
export function copyIn(directory: string, files: readonly Entry[]): void {
  const archive = Buffer.concat([...files.map(encodeTarEntry), endOfArchive]);
  runOutsideSimulatedHosts('mkdir -p "$1"; tar -x -C "$1"', [directory], archive);
}
