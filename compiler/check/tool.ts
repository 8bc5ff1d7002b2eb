// Where ShellCheck is: as given, on the PATH, or the one of the npm wrapper, which may download it.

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

/** A ShellCheck that runs. */
export interface Tool {
  /** How people know it. */
  readonly from: string;
  readonly command: string;
  readonly version: string;
}

type Candidate = Omit<Tool, 'version'>;

/** The oldest release that the scripts are tested with. */
const oldest = [0, 8] as const;

const startLimit = 30_000;

/** A ShellCheck that runs, or why there is none. If it is required, a download may take a minute. */
export async function findTool(given: string | null, isRequired = false): Promise<Tool | string> {
  const reasons: string[] = [];
  for (const candidate of await candidates(given)) {
    const tool = typeof candidate === 'string' ? candidate : await tried(candidate);
    if (typeof tool !== 'string') return tool;
    reasons.push(tool);
  }
  if (given !== null) return reasons.join('; ');
  const downloaded = await download(isRequired);
  if (downloaded !== null) return downloaded;
  reasons.push('there is no ShellCheck here, and none could be downloaded');
  return `${reasons.join('; ')} ("plan explain CHK010" says where to get one)`;
}

/**
 * The program that the npm package "shellcheck" downloads, or null. Behind a firewall this only takes time:
 * so without need it takes 5 s at most, and is not tried again on the same day.
 */
async function download(isRequired: boolean): Promise<Tool | null> {
  const folder = wrapperFolder();
  if (folder === null) return null;
  const failed = join(tmpdir(), `plan-no-shellcheck-${process.getuid?.()}`);
  const { mtimeMs: last = 0 } = statSync(failed, { throwIfNoEntry: false }) ?? {};
  if (!isRequired && Date.now() - last < 86_400_000) return null;
  const args = [join(folder, 'shellcheck.js'), '--version'];
  await runProcess(process.execPath, args, { cwd: folder, timeoutMs: isRequired ? 60_000 : 5_000 });
  const tool = await tried(wrapped(folder));
  if (typeof tool !== 'string') return tool;
  try {
    rmSync(failed, { force: true });
    closeSync(openSync(failed, 'wx'));
  } catch {
    // Without a directory for it, the next run waits again.
  }
  return null;
}

/**
 * Why a ShellCheck that was named cannot be one: there is no such file, or it cannot be run. Null if it
 * can. Nothing is started.
 */
export async function unusable(given: string): Promise<string | null> {
  const [found] = await candidates(given);
  return typeof found === 'string' ? found : null;
}

/** A path is relative to where the user stands; a name is looked up on the PATH. */
async function candidates(given: string | null): Promise<readonly (Candidate | string)[]> {
  const { which } = await import('zx/core');
  if (given !== null) {
    const path = given.includes('/') ? resolve(given) : await which(given, { nothrow: true });
    const problem = path === null ? 'it is not on the PATH' : obstacle(path);
    if (path === null || problem !== null) return [`${given}: ${problem}`];
    return [{ from: given, command: path }];
  }
  const onPath = (await which('shellcheck', { all: true, nothrow: true })) ?? [];
  // npm puts its wrapper on the PATH under the same name. It is used last.
  const system = onPath.filter((path) => !realpathSync(path).endsWith('.js'));
  const named = system.map((path) => ({ from: path, command: resolve(path) }));
  const folder = wrapperFolder();
  const isThere = folder !== null && existsSync(wrapped(folder).command);
  return isThere ? [...named, wrapped(folder)] : named;
}

function obstacle(path: string): string | null {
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

function wrapped(folder: string): Candidate {
  const command = process.env.SHELLCHECKJS_BIN ?? join(folder, 'shellcheck');
  return { from: 'the npm package shellcheck', command };
}

/** Where the npm package has its wrapper, and puts the program. */
function wrapperFolder(): string | null {
  try {
    const main = fileURLToPath(import.meta.resolve('shellcheck'));
    const folder = join(dirname(dirname(main)), 'bin');
    return existsSync(folder) ? folder : null;
  } catch {
    return null;
  }
}

async function tried(candidate: Candidate): Promise<Tool | string> {
  const { from, command } = candidate;
  const said = await runProcess(command, ['--version'], {
    cwd: dirname(command),
    timeoutMs: startLimit,
  });
  const version = /^version: (.+)$/mu.exec(said.stdout)?.[1];
  if (version === undefined) {
    return `${from}: ${said.failure ?? said.firstLine ?? 'it does not print a version'}`;
  }
  const [major = 0, minor = 0] = version.split('.').map(Number);
  if (major < oldest[0] || (major === oldest[0] && minor < oldest[1])) {
    return `${from}: version ${version} is older than ${oldest.join('.')}`;
  }
  return { ...candidate, version };
}
