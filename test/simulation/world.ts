// Access to the fake world of test/scripts/world, which run.sh has set up.

import { spawn, spawnSync } from 'node:child_process';
import { once } from 'node:events';
import { existsSync, mkdirSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';

const { WORLD_SHARED: shared, PATH: searchPath } = process.env;
if (shared === undefined) throw new Error('Start the simulation with test/simulation/run.sh.');
const root = join(shared, 'world');
const memory = join(shared, 'memory');
const suite = join(shared, 'suite');

/** Every machine sees this directory at the same path. */
export const bundlesDirectory = join(shared, 'bundles');

export interface Result {
  readonly status: number;
  readonly output: string;
  /** The faked calls. */
  readonly calls: readonly { readonly isChange: boolean; readonly command: string }[];
}

function emptyDirectory(directory: string): void {
  rmSync(directory, { recursive: true, force: true });
  mkdirSync(directory);
}

export function resetWorld(): void {
  for (const directory of [root, memory, bundlesDirectory]) emptyDirectory(directory);
}

/** Reads a file of the world. A missing one is empty. */
export function readWorld(path: string): string {
  return existsSync(join(root, path)) ? readFileSync(join(root, path), 'utf8').trimEnd() : '';
}

export function readLines(path: string): readonly string[] {
  return readWorld(path).split('\n').filter(Boolean);
}

/** Reads the lines of a file, and empties it. */
export function drainLines(path: string): readonly string[] {
  const lines = readLines(path);
  rmSync(join(root, path), { force: true });
  return lines;
}

export function listWorld(path: string): readonly string[] {
  return existsSync(join(root, path)) ? readdirSync(join(root, path)) : [];
}

export function writeWorld(path: string, text: string): void {
  writeFileSync(join(root, path), `${text}\n`);
}

export function readHost(host: string, name: string): string {
  return readWorld(`state/host/${host}/${name}`);
}

/** Runs bash code that calls the functions of the world's model. */
export function changeWorld(code: string): void {
  const script = `source "$WORLD_HOME/outside.bash"; source "$WORLD_HOME/simulation.bash"; ${code}`;
  const { status, stderr } = spawnSync('bash', ['-euc', script], {
    encoding: 'utf8',
    stdio: ['ignore', 'ignore', 'pipe'],
    env: { ...process.env, PATH: `${suite}/tools:${searchPath}` },
  });
  if (status !== 0 || stderr !== '') throw new Error(`the world failed on "${code}": ${stderr}`);
}

/** Runs a shell command as root on a machine. */
export function runOnHost(host: string, command: string): Result {
  writeFileSync(join(root, 'journal'), '');
  const { status, stdout } = spawnSync(
    join(suite, 'world/enter'),
    ['bash', '-c', `exec 2>&1; ${command}`],
    {
      encoding: 'utf8',
      stdio: ['ignore', 'pipe', 'ignore'],
      env: { ...process.env, WORLD_HOST: host },
      timeout: 30 * 60_000,
      killSignal: 'SIGKILL',
    },
  );
  if (status === null) throw new Error(`"${command}" did not exit on ${host}`);
  return collectResult(host, status, stdout);
}

/** Is shown the output since the last answer, and returns what to type if it ends with a question. */
export type Reply = (screen: string) => string | undefined;

/** Like {@link runOnHost}, on a terminal. The output includes the answers, except for tokens. */
export async function runOnTerminal(host: string, command: string, reply: Reply): Promise<Result> {
  writeFileSync(join(root, 'journal'), '');
  const line = `exec ${join(suite, 'world/enter')} ${command}`;
  const child = spawn(
    'script',
    ['--quiet', '--return', '--echo=never', '--command', line, '/dev/null'],
    {
      stdio: ['pipe', 'pipe', 'ignore'],
      env: { ...process.env, WORLD_HOST: host, SHELL: '/bin/bash' },
      timeout: 10 * 60_000,
      killSignal: 'SIGKILL',
    },
  );
  const closed = once(child, 'close');
  let [output, screen] = ['', ''];
  try {
    for await (const text of child.stdout.setEncoding('utf8')) {
      screen += String(text).replaceAll('\r', '');
      const answer = reply(omitTimes(screen));
      if (answer === undefined) continue;
      output += `${screen}${answer.replace(/SWMTKN.*/u, '').replace(controlC, '^C')}\n`;
      screen = '';
      // Ctrl-C gets an Enter too: bash overlooks a signal in the instant between its prompt and its wait.
      child.stdin.write(`${answer}\n`);
    }
  } catch (error) {
    child.kill('SIGKILL');
    throw error;
  }
  const [status] = await closed;
  if (status === null) throw new Error(`"${command}" did not exit on ${host}: ${screen}`);
  return collectResult(host, status, output + screen);
}

export const controlC = '\u0003';

const omitTimes = (output: string): string => output.replace(/^\d\d:\d\d:\d\d {2}/gmu, '');

function collectResult(host: string, status: number, output: string): Result {
  for (const directory of [memory, join(root, 'processes')]) emptyDirectory(directory);
  return { status, output: omitTimes(output), calls: readCalls(host) };
}

/** The faked calls of the latest command so far. */
export function readCalls(host: string): Result['calls'] {
  return readWorld('journal')
    .split('\0\x1e\0')
    .map((entry) => entry.split('\0'))
    .filter(([, caller]) => caller === host)
    .map(([mark, , ...words]) => ({ isChange: mark === 'M', command: words.join(' ') }));
}
