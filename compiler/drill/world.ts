// Reads and controls the simulated cluster, which the code calls the world. The simulation itself is in world/. It runs
// in the drill's sandbox, or in a test's own namespaces.

import { existsSync, readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { shell } from '../io/process.ts';

export interface Connection {
  /** The directory that holds the simulation's state. It is only read through this path; writes use `command`. */
  readonly root: string;
  /**
   * A command prefix that runs a program in the simulation's namespaces, outside any simulated host. It also sets the
   * variables that the script world/enter needs.
   */
  readonly command: readonly [string, ...string[]];
}

let connection: Connection | undefined;

/** Selects the simulated cluster that all functions of this module use. */
export function connectSimulation(opened: Connection): void {
  connection = opened;
}

function getSimulationConnection(): Connection {
  if (connection === undefined) throw new Error('no world is connected');
  return connection;
}

/** Returns the command that runs bash code in the simulation's namespaces, outside any simulated host. */
export function buildSimulationCommand(
  code: string,
  ...parameters: readonly string[]
): readonly string[] {
  return [
    ...getSimulationConnection().command,
    'bash',
    '--norc',
    '-euc',
    code,
    'bash',
    ...parameters,
  ];
}

/**
 * Bash code to run before each command on a simulated host, whose id is $1. The code empties the log of calls to
 * simulated programs, and cleans up after any killed script.
 */
export const beginCommand =
  'export WORLD_HOST="$1"; : >"$WORLD/journal"; rm -rf -- "$WORLD_MEMORY"/* "$WORLD"/processes/*';

export interface Result {
  readonly status: number;
  readonly output: string;
  /** The calls that the command has made to simulated programs, such as docker and etcdctl. */
  readonly calls: readonly { readonly isChange: boolean; readonly command: string }[];
}

/** Reads a file in the simulation's directory. Returns an empty string if the file is missing. */
export function readWorld(path: string): string {
  const file = join(getSimulationConnection().root, path);
  return existsSync(file) ? readFileSync(file, 'utf8').trimEnd() : '';
}

/** Returns the non-empty lines of a file in the simulation's directory. */
export function readLines(path: string): readonly string[] {
  return readWorld(path).split('\n').filter(Boolean);
}

/** Returns the lines of a file in the simulation's directory, and then empties the file. */
export function readAndClearLines(path: string): readonly string[] {
  const lines = readLines(path);
  if (lines.length > 0) runOutsideSimulatedHosts('rm -- "$WORLD/$1"', [path]);
  return lines;
}

/** Lists the entries of a directory within the simulation's directory. */
export function listSimulationDirectory(path: string): readonly string[] {
  const directory = join(getSimulationConnection().root, path);
  return existsSync(directory) ? readdirSync(directory) : [];
}

/** Writes a file in the simulation's directory. */
export function writeSimulationFile(path: string, text: string): void {
  runOutsideSimulatedHosts('echo "$2" >"$WORLD/$1"', [path, text]);
}

/** Reads one property of a simulated host, such as `power` or `addresses`. */
export function readHost(host: string, name: string): string {
  return readWorld(`state/host/${host}/${name}`);
}

/** Runs bash code in the simulation's namespaces, outside any simulated host. Throws if the code fails. */
export function runOutsideSimulatedHosts(
  code: string,
  parameters: readonly string[] = [],
  input: Buffer | string = '',
): void {
  const run = shell({ sync: true, input, stdio: ['pipe', 'ignore', 'pipe'] });
  const { ok, stderr } = run`${buildSimulationCommand(code, ...parameters)}`;
  if (!ok || stderr !== '') throw new Error(`the world failed on "${code}": ${stderr}`);
}

/** Changes the simulated cluster by running bash code, which can call the functions in world/model/. */
export function changeWorld(code: string): void {
  runOutsideSimulatedHosts(
    `PATH="$WORLD_SUITE/tools:$PATH"; source "$WORLD_HOME/outside.bash"; ${code}`,
  );
}

/** Runs a shell command as root on a simulated host. */
export function runOnHost(host: string, command: string): Result {
  const code = `${beginCommand}; exec "$WORLD_HOME/enter" bash -c "exec 2>&1; $2"`;
  const run = shell({ sync: true, stdio: ['ignore', 'pipe', 'ignore'] });
  const { exitCode: status, stdout } =
    run`timeout --signal KILL 30m ${buildSimulationCommand(code, host, command)}`;
  if (status === null) throw new Error(`"${command}" did not exit on ${host}`);
  return buildCommandResult(host, status, stdout);
}

/**
 * A function that answers a script's prompts. It receives the output since the last answer, and returns the text to
 * type, if any.
 */
export type Reply = (screen: string) => string | undefined;

/** Runs a command on a terminal of a simulated host. The output includes the typed answers, except Swarm tokens. */
export async function runOnTerminal(host: string, command: string, reply: Reply): Promise<Result> {
  const terminal =
    'script --quiet --return --echo=never --command "exec $WORLD_HOME/enter $2" /dev/null';
  const code = `${beginCommand}; SHELL=/bin/bash exec ${terminal}`;
  const run = shell({
    stdio: ['pipe', 'pipe', 'ignore'],
    timeout: '30m',
    timeoutSignal: 'SIGKILL',
  });
  const child = run`${buildSimulationCommand(code, host, command)}`;
  let [output, screen] = ['', ''];
  try {
    for await (const text of child.stdout.setEncoding('utf8')) {
      screen += String(text).replaceAll('\r', '');
      const answer = reply(omitTimes(screen));
      if (answer === undefined) continue;
      output += `${screen}${answer.replace(/SWMTKN.*/u, '').replace(controlC, '^C')}\n`;
      screen = '';
      // Send a newline even after Ctrl-C. bash misses a signal that arrives just before it reads the answer, and would
      // otherwise keep waiting.
      child.stdin.write(`${answer}\n`);
    }
  } catch (error) {
    child.child?.kill('SIGKILL');
    throw error;
  }
  const { exitCode: status } = await child;
  if (status === null) throw new Error(`"${command}" did not exit on ${host}: ${screen}`);
  return buildCommandResult(host, status, output + screen);
}

export const controlC = '\u0003';

const omitTimes = (output: string): string => output.replace(/^\d\d:\d\d:\d\d {2}/gmu, '');

function buildCommandResult(host: string, status: number, output: string): Result {
  return { status, output: omitTimes(output), calls: readCalls(host) };
}

/** Lists the calls to simulated programs, such as docker, that a host's latest command has made so far. */
export function readCalls(host: string): Result['calls'] {
  return readWorld('journal')
    .split('\0\x1e\0')
    .map((entry) => entry.split('\0'))
    .filter(([, caller]) => caller === host)
    .map(([mark, , ...words]) => ({ isChange: mark === 'M', command: words.join(' ') }));
}
