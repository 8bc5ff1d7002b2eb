// Records the arguments of every program started on this computer, to find leaked secrets.

import { spawn } from 'node:child_process';
import { readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { type Machine, rootOf } from './machines.ts';
import { recordProcess, type State } from './state.ts';

/** What was started while a recorder ran. */
export type Recording = {
  /** How many program starts the kernel reported. */
  readonly execs: number;
  /** How many of them could be read; the others exited within microseconds. */
  readonly read: number;
  /** How often the kernel dropped events; more than 0 means the recording is incomplete. */
  readonly lost: number;
  /** One line per start: its machine's id and its arguments, as JSON. */
  readonly lines: readonly string[];
};

/**
 * Records program starts in all namespaces of this computer until `stop` is called.
 *
 * @param tools directory that holds exec-recorder.
 */
export async function startRecorder(
  state: State,
  tools: string,
): Promise<{ readonly stop: () => Promise<Recording> }> {
  const file = join(state.directory, 'execs.jsonl');
  // It exits whenever this process does.
  const tied = ['setpriv', '--pdeathsig', 'KILL', join(tools, 'exec-recorder'), file];
  const [command = '', ...rest] = tied;
  const child = spawn(command, rest, { stdio: ['ignore', 'pipe', 'inherit'] });
  const ended = new Promise<number | null>((resolve) => child.on('close', resolve));
  const begun = new Promise<void>((resolve, reject) => {
    child.stdout.once('data', () => resolve());
    child.once('error', reject);
    child.once('close', (status) => reject(new Error(`exec-recorder ended: ${status}`)));
  });
  if (child.pid !== undefined) await recordProcess(state, child.pid);
  await begun;
  let stopped: Promise<Recording> | null = null;
  const read = async (): Promise<Recording> => {
    child.kill('SIGTERM');
    await ended;
    const lines = (await readFile(file, 'utf8')).trimEnd().split('\n');
    const tally = JSON.parse(lines.pop() ?? '{}') as Omit<Recording, 'lines'>;
    return { ...tally, lines };
  };
  const stop = (): Promise<Recording> => {
    stopped ??= read();
    return stopped;
  };
  return { stop };
}

/** The lines that contain a secret. Every scenario expects none. */
export function linesWith(recording: Recording, secrets: readonly string[]): readonly string[] {
  return recording.lines.filter((line) => secrets.some((secret) => line.includes(secret)));
}

/** The arguments, as JSON, of the programs that started on these machines. Other lanes have their own. */
export async function startsOn(
  recording: Recording,
  machines: readonly Machine[],
): Promise<readonly string[]> {
  const files = machines.map((machine) =>
    readFile(join(rootOf(machine), 'etc/machine-id'), 'utf8'),
  );
  const ids = (await Promise.all(files)).map((id) => id.trim());
  return recording.lines
    .map(
      (line) => JSON.parse(line) as { readonly machine: string; readonly argv: readonly string[] },
    )
    .filter(({ machine }) => ids.includes(machine))
    .map(({ argv }) => JSON.stringify(argv));
}
