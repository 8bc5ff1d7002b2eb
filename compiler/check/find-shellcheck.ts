// Finds ShellCheck. It uses the value of --shellcheck if given. Otherwise it tries the PATH, and then the npm package,
// which can download the program.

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
import { failBecause, type Reason, type Result } from '../diagnostics/result.ts';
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

export interface DownloadOptions {
  /** Whether the caller cannot do without ShellCheck. If so, a download is always tried, and may take a minute. */
  readonly isRequired?: boolean;
  /** Tells the user about the download before it starts. */
  readonly announce?: ((line: string) => void) | undefined;
}

/** Returns a working ShellCheck, or the reasons why none was found. */
export async function findShellcheck(
  given: string | null,
  options: DownloadOptions = {},
): Promise<Result<{ tool: Tool }, Reason>> {
  if (given !== null) {
    const resolved = await resolveShellcheck(given);
    return resolved.ok ? probeShellcheckVersion(resolved.candidate) : resolved;
  }
  const reasons: string[] = [];
  for (const candidate of await listInstalledShellchecks()) {
    const probed = await probeShellcheckVersion(candidate);
    if (probed.ok) return probed;
    reasons.push(probed.reason);
  }
  const tool = await downloadShellcheck(options);
  if (tool !== null) return { ok: true, tool };
  reasons.push('ShellCheck is not installed and could not be downloaded');
  return failBecause(`${reasons.join('; ')} (see "plan explain CHK010")`);
}

/**
 * Lets the npm package download ShellCheck. Behind a firewall the download hangs, so it is limited to 5 seconds and one
 * attempt a day. With `isRequired`, the download is always tried, and may take a minute.
 */
async function downloadShellcheck({
  isRequired = false,
  announce,
}: DownloadOptions): Promise<Tool | null> {
  const folder = findNpmBinDirectory();
  if (folder === null) return null;
  const failed = join(tmpdir(), `plan-no-shellcheck-${process.getuid?.()}`);
  const { mtimeMs: last = 0 } = statSync(failed, { throwIfNoEntry: false }) ?? {};
  if (!isRequired && Date.now() - last < 86_400_000) return null;
  announce?.('ShellCheck is not installed; downloading it from github.com (--no-lint skips this)');
  const args = [join(folder, 'shellcheck.js'), '--version'];
  await runProcess(process.execPath, args, { cwd: folder, timeoutMs: isRequired ? 60_000 : 5_000 });
  const probed = await probeShellcheckVersion(getNpmShellcheck(folder));
  if (probed.ok) return probed.tool;
  try {
    rmSync(failed, { force: true });
    closeSync(openSync(failed, 'wx'));
  } catch {
    // If the failure cannot be recorded, the next run simply tries the download again.
  }
  return null;
}

/** Finds the program that --shellcheck names, without running it. The value is a path, or a name on the PATH. */
export async function resolveShellcheck(
  given: string,
): Promise<Result<{ candidate: Candidate }, Reason>> {
  const { which } = await import('zx/core');
  const path = given.includes('/') ? resolve(given) : await which(given, { nothrow: true });
  const problem = path === null ? 'it is not on the PATH' : findExecutableProblem(path);
  if (path === null || problem !== null) return failBecause(`${given}: ${problem}`);
  return { ok: true, candidate: { from: given, command: path } };
}

async function listInstalledShellchecks(): Promise<readonly Candidate[]> {
  const { which } = await import('zx/core');
  const onPath = (await which('shellcheck', { all: true, nothrow: true })) ?? [];
  // npm also puts a JavaScript wrapper named shellcheck on the PATH. Skip the wrapper here, to prefer a real
  // installation.
  const system = onPath.filter((path) => !realpathSync(path).endsWith('.js'));
  const named = system.map((path) => ({ from: path, command: resolve(path) }));
  const folder = findNpmBinDirectory();
  const isThere = folder !== null && existsSync(getNpmShellcheck(folder).command);
  return isThere ? [...named, getNpmShellcheck(folder)] : named;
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

function getNpmShellcheck(folder: string): Candidate {
  const command = process.env.SHELLCHECKJS_BIN ?? join(folder, 'shellcheck');
  return { from: 'the npm package shellcheck', command };
}

/** Returns the bin directory of the npm package shellcheck, into which that package downloads the program. */
function findNpmBinDirectory(): string | null {
  try {
    const main = fileURLToPath(import.meta.resolve('shellcheck'));
    const folder = join(dirname(dirname(main)), 'bin');
    return existsSync(folder) ? folder : null;
  } catch {
    return null;
  }
}

/** Runs a ShellCheck program with --version. Fails if the program does not start, or is too old. */
async function probeShellcheckVersion(
  candidate: Candidate,
): Promise<Result<{ tool: Tool }, Reason>> {
  const { from, command } = candidate;
  const output = await runProcess(command, ['--version'], {
    cwd: dirname(command),
    timeoutMs: startLimit,
  });
  const version = /^version: (.+)$/mu.exec(output.stdout)?.[1];
  if (version === undefined) {
    return failBecause(
      `${from}: ${output.failure ?? output.firstLine ?? 'it does not print a version'}`,
    );
  }
  const [major = 0, minor = 0] = version.split('.').map(Number);
  if (major < minVersion[0] || (major === minVersion[0] && minor < minVersion[1])) {
    return failBecause(`${from}: version ${version} is older than ${minVersion.join('.')}`);
  }
  return { ok: true, tool: { ...candidate, version } };
}
