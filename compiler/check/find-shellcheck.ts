// Locates ShellCheck: the given path, the PATH, or the npm wrapper, which may download it.

import {
  accessSync,
  closeSync,
  constants,
  existsSync,
  openSync,
  realpathSync,
  rmSync,
  statSync,
} from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join, resolve } from 'node:path';
import { fileURLToPath } from 'node:url';
import { runProcess } from '../io/process.ts';

export interface Tool {
  /** The name shown to the user. */
  readonly from: string;
  readonly command: string;
  readonly version: string;
}

type Candidate = Omit<Tool, 'version'>;

/** The oldest release that the scripts are tested with. */
const minVersion = [0, 8] as const;

const startLimit = 30_000;

/** Returns a working ShellCheck, or the reasons why none was found. */
export async function findShellcheck(
  given: string | null,
  isRequired = false,
): Promise<Tool | string> {
  const reasons: string[] = [];
  for (const candidate of await listCandidates(given)) {
    const tool = typeof candidate === 'string' ? candidate : await probeVersion(candidate);
    if (typeof tool !== 'string') return tool;
    reasons.push(tool);
  }
  if (given !== null) return reasons.join('; ');
  const downloaded = await download(isRequired);
  if (downloaded !== null) return downloaded;
  reasons.push('ShellCheck is not installed and could not be downloaded');
  return `${reasons.join('; ')} (see "plan explain CHK010")`;
}

/**
 * Has the npm wrapper download ShellCheck. That hangs behind a firewall, so an optional download
 * gets 5 seconds, once a day.
 */
async function download(isRequired: boolean): Promise<Tool | null> {
  const folder = wrapperFolder();
  if (folder === null) return null;
  const failed = join(tmpdir(), `plan-no-shellcheck-${process.getuid?.()}`);
  const { mtimeMs: last = 0 } = statSync(failed, { throwIfNoEntry: false }) ?? {};
  if (!isRequired && Date.now() - last < 86_400_000) return null;
  const args = [join(folder, 'shellcheck.js'), '--version'];
  await runProcess(process.execPath, args, { cwd: folder, timeoutMs: isRequired ? 60_000 : 5_000 });
  const tool = await probeVersion(npmCandidate(folder));
  if (typeof tool !== 'string') return tool;
  try {
    rmSync(failed, { force: true });
    closeSync(openSync(failed, 'wx'));
  } catch {
    // Without the marker, the next run simply tries again.
  }
  return null;
}

/** Returns why the given ShellCheck cannot be executed, or null. Does not run it. */
export async function findShellcheckProblem(given: string): Promise<string | null> {
  const [found] = await listCandidates(given);
  return typeof found === 'string' ? found : null;
}

/** Paths resolve against the working directory, and bare names against the PATH. */
async function listCandidates(given: string | null): Promise<readonly (Candidate | string)[]> {
  const { which } = await import('zx/core');
  if (given !== null) {
    const path = given.includes('/') ? resolve(given) : await which(given, { nothrow: true });
    const problem = path === null ? 'it is not on the PATH' : findExecutableProblem(path);
    if (path === null || problem !== null) return [`${given}: ${problem}`];
    return [{ from: given, command: path }];
  }
  const onPath = (await which('shellcheck', { all: true, nothrow: true })) ?? [];
  // npm puts its wrapper on the PATH under the same name. It is used last.
  const system = onPath.filter((path) => !realpathSync(path).endsWith('.js'));
  const named = system.map((path) => ({ from: path, command: resolve(path) }));
  const folder = wrapperFolder();
  const isThere = folder !== null && existsSync(npmCandidate(folder).command);
  return isThere ? [...named, npmCandidate(folder)] : named;
}

function findExecutableProblem(path: string): string | null {
  const found = statSync(path, { throwIfNoEntry: false });
  if (found === undefined) return 'there is no such file';
  if (!found.isFile()) return 'it is not a file';
  try {
    accessSync(path, constants.X_OK);
    return null;
  } catch {
    return 'it is not executable';
  }
}

function npmCandidate(folder: string): Candidate {
  const command = process.env.SHELLCHECKJS_BIN ?? join(folder, 'shellcheck');
  return { from: 'the npm package shellcheck', command };
}

/** Returns the npm package's bin directory, which is also its download location. */
function wrapperFolder(): string | null {
  try {
    const main = fileURLToPath(import.meta.resolve('shellcheck'));
    const folder = join(dirname(dirname(main)), 'bin');
    return existsSync(folder) ? folder : null;
  } catch {
    return null;
  }
}

async function probeVersion(candidate: Candidate): Promise<Tool | string> {
  const { from, command } = candidate;
  const output = await runProcess(command, ['--version'], {
    cwd: dirname(command),
    timeoutMs: startLimit,
  });
  const version = /^version: (.+)$/mu.exec(output.stdout)?.[1];
  if (version === undefined) {
    return `${from}: ${output.failure ?? output.firstLine ?? 'it does not print a version'}`;
  }
  const [major = 0, minor = 0] = version.split('.').map(Number);
  if (major < minVersion[0] || (major === minVersion[0] && minor < minVersion[1])) {
    return `${from}: version ${version} is older than ${minVersion.join('.')}`;
  }
  return { ...candidate, version };
}
