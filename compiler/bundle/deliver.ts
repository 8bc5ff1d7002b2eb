// The files of a bundle -> their place, checked before they take it; or what is different there.

import { resolve } from 'node:path';
import type { Checked, Checks } from '../check/check.ts';
import type { Linter } from '../check/shellcheck.ts';
import { createDiagnostic, type Diagnostic, hasErrors } from '../diagnostics/diagnostic.ts';
import { isRecoveryScript } from '../emit/parts.ts';
import { quoteShellWord } from '../inventory/file-type.ts';
import { getErrorCode, getErrorMessage, isSystemError } from '../io/read.ts';
import { formatNumber, planFormat } from '../plan/format.ts';
import { asRecord } from '../util/objects.ts';
import { sha256 } from '../util/sha256.ts';
import { getVersion } from '../util/version.ts';
import { type Contents, manifestName } from './bundle.ts';
import { compareBundle } from './compare.ts';
import { findPlans, type ScriptHosts, scriptsElsewhere } from './detect.ts';
import { openStagingArea, type StagingArea } from './staging.ts';
import { checkDestination, type Published, publishBundle, stageFiles } from './write.ts';

/** Where a bundle goes: written to a directory, or compared with the one that is there. */
export interface Destination {
  readonly directory: string;
  readonly compareOnly: boolean;
  /** Whether differences are also returned as a unified diff. */
  readonly diff?: boolean;
}

/** What became of the files. `exit`: 0 yes, 1 no, 2 could not. */
export interface Delivery {
  readonly exit: 0 | 1 | 2;
  readonly diagnostics: readonly Diagnostic[];
  readonly delivered: DeliveredBundle | null;
  /** The differences as a unified diff, if they were asked for. */
  readonly diff?: string;
}

/** A bundle in its place. */
export interface DeliveredBundle {
  readonly directory: string;
  readonly state: Published['state'] | 'same';
  readonly files: number;
  readonly scripts: number;
  /** The sha256 of SHA256SUMS, which people write down on paper. */
  readonly manifest: string;
  readonly replaced: Published['replaced'];
  /** The hosts whose scripts were not compared: an archive for another host leaves them out. */
  readonly absent: readonly string[];
  /** Whether bash -n and ShellCheck have read every script on this machine. */
  readonly linted: boolean;
  readonly lint: Linter;
}

/** Puts the files in their place, or compares them with what is there. */
export async function deliverBundle(
  files: Contents,
  destination: Destination,
  checks: Checks,
): Promise<Delivery> {
  try {
    return destination.compareOnly
      ? await compared(files, destination)
      : await written(files, destination.directory, checks);
  } catch (error) {
    if (!isSystemError(error)) throw error;
    return refused(destination, error);
  }
}

async function compared(files: Contents, { directory, diff }: Destination): Promise<Delivery> {
  const elsewhere = scriptsElsewhere(directory);
  const counted = counter(files, elsewhere);
  const unified = diff ? (await import('./unified.ts')).unifiedDiff() : null;
  const differences = compareBundle(directory, counted.files, unified?.add);
  const shown = unified === null ? {} : { diff: unified.text() };
  if (differences.length > 0) {
    const older = compiledByAnother(directory);
    return { ...failed(1, older === null ? differences : [older]), ...shown };
  }
  const lint = {
    found: false,
    because: 'scripts are not linted when bundles are compared',
  } as const;
  const absent = [...new Set(elsewhere.values())];
  const unwritten = { state: 'same', replaced: null, linted: false, lint } as const;
  const delivered = { directory, ...counted.count(), ...unwritten, absent };
  return { exit: 0, diagnostics: [], delivered, ...shown };
}

/** Another release makes other files of the same inventory: that is one difference, not a hundred. */
function compiledByAnother(directory: string): Diagnostic | null {
  const [plan] = findPlans(directory).values();
  if (plan === undefined) return null;
  const { format, compiler = 'an earlier release' } = asRecord(plan);
  if (format === planFormat && compiler === getVersion()) return null;
  const isLater = (formatNumber(format) ?? 0) > (formatNumber(planFormat) ?? 0);
  return createDiagnostic('BUN020', directory, {
    what: `${directory} was compiled by ${isLater ? 'a later' : 'an earlier'} release of plan (${compiler}, ${format}), and this is ${getVersion()}`,
    why: 'Each release writes other scripts, so the files are not compared one by one.',
    remedy: `Compile again to another directory. "plan diff ${quoteShellWord(directory)} NEW" shows what changes.`,
  });
}

async function written(files: Contents, directory: string, checks: Checks): Promise<Delivery> {
  const unfit = checkDestination(directory);
  if (unfit !== null) return failed(2, [unfit]);
  const work = openStagingArea(resolve(directory));
  try {
    const counted = counter(files);
    const paths = await stageFiles(work.fresh, counted.files);
    const { linter, linted, diagnostics } = await check(work, paths, checks);
    if (hasErrors(diagnostics)) {
      const could = diagnostics.some(({ code }) => code === 'CHK011' || code === 'CHK012');
      return failed(could ? 2 : 1, diagnostics);
    }
    // ShellCheck takes seconds: there may be something else now.
    const late = checkDestination(directory);
    if (late !== null) return failed(2, [late]);
    const published = publishBundle(work.fresh, resolve(directory));
    const delivered = {
      directory,
      ...published,
      ...counted.count(),
      absent: [],
      linted,
      lint: linter,
    };
    return { exit: 0, diagnostics, delivered };
  } finally {
    work.close();
  }
}

/** The checks of the scripts as they are staged; loaded only if they are wanted. */
async function check(
  { fresh, directory }: StagingArea,
  paths: readonly string[],
  checks: Checks,
): Promise<Checked> {
  if (!checks.enabled) {
    const linter = { found: false, because: '--no-lint was given' } as const;
    return { linter, linted: false, diagnostics: [] };
  }
  const { checkScripts } = await import('../check/check.ts');
  return checkScripts(fresh, paths, { ...checks, room: directory });
}

/** Counts files and scripts as they pass, without those that are elsewhere. */
function counter(
  files: Contents,
  elsewhere: ScriptHosts = new Map(),
): {
  readonly files: Contents;
  readonly count: () => Pick<DeliveredBundle, 'files' | 'scripts' | 'manifest'>;
} {
  let all = 0;
  let scripts = 0;
  let manifest = '';
  function* passing(): Contents {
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
  return { files: passing(), count: () => ({ files: all, scripts, manifest }) };
}

function failed(exit: 1 | 2, diagnostics: readonly Diagnostic[]): Delivery {
  return { exit, diagnostics, delivered: null };
}

function refused({ directory, compareOnly }: Destination, error: unknown): Delivery {
  const mount = ['EBUSY', 'EXDEV'].includes(getErrorCode(error));
  const found = createDiagnostic(compareOnly ? 'BUN001' : mount ? 'BUN016' : 'BUN005', directory, {
    what: `the bundle cannot be ${compareOnly ? 'read' : 'written'}: ${getErrorMessage(error)}`,
    why: compareOnly ? 'It cannot be compared.' : 'The directory is unchanged.',
    remedy: mount
      ? 'If this is a mount point, give a directory inside it: --out DIRECTORY.'
      : 'Fix the reported error, or name another directory.',
  });
  return failed(2, [found]);
}
