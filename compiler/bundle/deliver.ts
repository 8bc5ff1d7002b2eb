// Writes a bundle to a temporary directory, lints it, and moves it into place. With `plan compile --check`, nothing is
// written, and the compiled files are compared with an existing bundle.

import { resolve } from 'node:path';
import { type Checks, checkScripts } from '../check/check.ts';
import type { Linter } from '../check/shellcheck.ts';
import { createDiagnostic, type Diagnostic, hasErrors } from '../diagnostics/diagnostic.ts';
import { type Report, reportCannotRun, reportProblems } from '../diagnostics/result.ts';
import { isRecoveryScript } from '../emit/parts.ts';
import { asRecord } from '../io/json.ts';
import { getErrorCode, getErrorMessage, isSystemError } from '../io/read.ts';
import { sha256 } from '../io/sha256.ts';
import { getRelease } from '../package/version.ts';
import { parseFormatVersion, planFormat } from '../plan/format.ts';
import { quoteShellWord } from '../text/shell-quote.ts';
import { compareBundle } from './compare.ts';
import { findOmittedScripts, findPlan } from './detect.ts';
import type { ScriptHosts } from './holders.ts';
import { type Contents, manifestName } from './manifest.ts';
import { openStagingArea } from './staging.ts';
import {
  checkDestination,
  moveBundleIntoPlace,
  type Published,
  writeFilesToNewDirectory,
} from './write.ts';

/** The directory to which a bundle is written. With `compareOnly`, the bundle is only compared with that directory. */
export interface Destination {
  readonly directory: string;
  readonly compareOnly: boolean;
  /** Whether differences are also returned as a unified diff. */
  readonly diff?: boolean;
}

type Delivery = Report<DeliveredBundle>;

export interface DeliveredBundle {
  readonly directory: string;
  readonly state: Published['state'] | 'same';
  readonly files: number;
  readonly scripts: number;
  /** The SHA-256 of SHA256SUMS, which identifies the bundle. */
  readonly manifest: string;
  readonly replaced: Published['replaced'];
  /** The hosts whose scripts are left out, if the directory was unpacked from one host's archive. */
  readonly absent: readonly string[];
  /** Whether ShellCheck ran. */
  readonly linted: boolean;
  readonly lint: Linter;
}

/**
 * Writes the compiled files to the destination directory. With `compareOnly`, only compares them with that directory.
 * File system errors are returned as diagnostics, not thrown.
 */
export async function deliverBundle(
  files: Contents,
  destination: Destination,
  checks: Checks,
): Promise<Delivery> {
  const lintProblem = await checkLintOptions(checks);
  if (lintProblem !== null) return reportCannotRun([lintProblem]);
  checks.progress('Writing the bundle');
  try {
    return destination.compareOnly
      ? await compareWithExistingBundle(files, destination)
      : await writeBundle(files, destination.directory, checks);
  } catch (error) {
    if (!isSystemError(error)) throw error;
    return reportSystemError(destination, error);
  }
}

/** Returns an error if the program given with --shellcheck is unusable. This runs before anything is written. */
async function checkLintOptions(checks: Checks): Promise<Diagnostic | null> {
  if (!checks.enabled || checks.shellcheck === null) return null;
  return (await import('../check/check.ts')).checkShellcheckOption(checks.shellcheck);
}

async function compareWithExistingBundle(
  files: Contents,
  { directory, diff }: Destination,
): Promise<Delivery> {
  const elsewhere = findOmittedScripts(directory);
  const counted = countFiles(files, elsewhere);
  const unified = diff ? (await import('./unified.ts')).createUnifiedDiff() : null;
  const differences = compareBundle(directory, counted.files, unified?.add);
  const shown = unified === null ? {} : { diff: unified.text() };
  if (differences.length > 0) {
    const older = checkCompiledByThisRelease(directory);
    return { ...reportProblems(older === null ? differences : [older]), ...shown };
  }
  const lint = {
    found: false,
    because: 'scripts are not linted when bundles are compared',
  } as const;
  const absent = [...new Set(elsewhere.values())];
  const unwritten = { state: 'same', replaced: null, linted: false, lint } as const;
  const result = { directory, ...counted.count(), ...unwritten, absent };
  return { exit: 0, diagnostics: [], result, ...shown };
}

/**
 * Returns an error if another release of plan compiled the bundle. That error is more useful than a report that every
 * file differs.
 */
function checkCompiledByThisRelease(directory: string): Diagnostic | null {
  const plan = findPlan(directory)?.plan;
  if (plan === undefined) return null;
  const { format, compiler = 'an earlier release' } = asRecord(plan);
  if (format === planFormat && compiler === getRelease()) return null;
  const isLater = (parseFormatVersion(format) ?? 0) > (parseFormatVersion(planFormat) ?? 0);
  return createDiagnostic('BUN020', directory, {
    what: `${directory} was compiled by ${isLater ? 'a later' : 'an earlier'} release of plan (${compiler}, ${format}), and this is ${getRelease()}`,
    why: 'Scripts differ between releases, so the files are not compared individually.',
    remedy: `Recompile to a new directory, then run: plan diff ${quoteShellWord(directory)} NEW`,
  });
}

async function writeBundle(files: Contents, directory: string, checks: Checks): Promise<Delivery> {
  const problem = checkDestination(directory);
  if (problem !== null) return reportCannotRun([problem]);
  const staging = openStagingArea(resolve(directory));
  try {
    const counted = countFiles(files);
    const paths = await writeFilesToNewDirectory(staging.fresh, counted.files);
    const { linter, linted, diagnostics } = await checkScripts(staging.fresh, paths, {
      ...checks,
      tempDir: staging.directory,
    });
    if (hasErrors(diagnostics)) {
      const isToolMissing = diagnostics.some(({ code }) => code === 'CHK011' || code === 'CHK012');
      return isToolMissing ? reportCannotRun(diagnostics) : reportProblems(diagnostics);
    }
    // The destination may have changed while ShellCheck was running.
    const late = checkDestination(directory);
    if (late !== null) return reportCannotRun([late]);
    const published = moveBundleIntoPlace(staging.fresh, resolve(directory));
    const result = {
      directory,
      ...published,
      ...counted.count(),
      absent: [],
      linted,
      lint: linter,
    };
    return { exit: 0, diagnostics, result };
  } finally {
    staging.close();
  }
}

/**
 * Returns an iterator over `files`, and a function that says how many files have been read from it. The iterator
 * leaves out the paths in `elsewhere`, which belong only in other hosts' archives.
 */
function countFiles(
  files: Contents,
  elsewhere: ScriptHosts = new Map(),
): {
  readonly files: Contents;
  readonly count: () => Pick<DeliveredBundle, 'files' | 'scripts' | 'manifest'>;
} {
  let all = 0;
  let scripts = 0;
  let manifest = '';
  function* yieldAndCount(): Contents {
    for (const file of files) {
      if (elsewhere.has(file.path)) continue;
      all += 1;
      if ('text' in file) {
        if (file.path.endsWith('.sh') && isRecoveryScript(file.text)) scripts += 1;
        if (file.path === manifestName) manifest = sha256(file.text);
      }
      yield file;
    }
  }
  return { files: yieldAndCount(), count: () => ({ files: all, scripts, manifest }) };
}

function reportSystemError({ directory, compareOnly }: Destination, error: unknown): Delivery {
  const mount = ['EBUSY', 'EXDEV'].includes(getErrorCode(error));
  const found = createDiagnostic(compareOnly ? 'BUN001' : mount ? 'BUN016' : 'BUN005', directory, {
    what: `the bundle cannot be ${compareOnly ? 'read' : 'written'}: ${getErrorMessage(error)}`,
    why: compareOnly ? 'An unreadable bundle cannot be compared.' : 'The directory is unchanged.',
    remedy: mount
      ? 'If this is a mount point, pass a subdirectory to --out.'
      : 'Fix the error above, or choose a different directory.',
  });
  return reportCannotRun([found]);
}
