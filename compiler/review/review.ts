// Verifies a bundle, lists its changes and the code to review, and finds what is new since an earlier review.

import { type Report, reportCannotRun } from '../diagnostics/result.ts';
import { mapOldReleaseScriptsToHosts, selectOldReleaseExamples } from '../earlier/bundles.ts';
import { isRecoveryScript } from '../emit/parts.ts';
import { sha256 } from '../io/sha256.ts';
import type { Plan } from '../plan/ir.ts';
import { readPlan } from '../plan/read.ts';
import {
  listReviewDigests,
  type NamedDigest,
  readExecutable,
  readKnownDigests,
  selectUnreviewed,
} from './digests.ts';
import { describeFindings, type OpenBundle, openBundle, readRecoveryScript } from './open.ts';
import {
  type CodePart,
  type CodeParts,
  listFunctions,
  splitUsualFromOtherCode,
} from './portions.ts';
import { countLinesToRead, createReadingList } from './reading-list.ts';
import { type ChangeSummary, selectExampleScripts, summarizeChanges } from './summary.ts';

/** The result of `plan review`, as --json prints it. */
export interface ReviewResult {
  readonly directory: string;
  /** The sha256 of SHA256SUMS. */
  readonly manifest: string;
  /** The hosts whose scripts are left out, if the bundle comes from one host's archive. */
  readonly absent: readonly string[];
  /** The changes that the scripts can make. Empty for early releases, whose scripts do not list their changes. */
  readonly changes: ChangeSummary;
  /** The scripts to read, grouped by kind, with line counts. Scripts used in a typical recovery come first. */
  readonly readingList: readonly { readonly paths: readonly string[]; readonly lines: number }[];
  /**
   * The code to review, in two parts: the code used in a typical recovery, and the rest. Within each part, functions
   * are grouped by library folder. Bundles of early releases have no such groups.
   */
  readonly parts: Readonly<Record<keyof CodeParts, ReturnType<typeof summarizeCodePortion>>>;
  readonly digests: readonly NamedDigest[];
  /** The scripts, functions and settings that have not been reviewed yet. Null without the option `--known`. */
  readonly fresh: readonly NamedDigest[] | null;
}

/**
 * Runs `plan review`. The argument `known` is the path of a file with the digests of everything that has already been
 * reviewed. The exit status is 1 if the bundle has any code or setting that is not in that file.
 */
export async function reviewBundle(
  directory: string,
  known: string | null,
): Promise<Report<ReviewResult>> {
  const opened = openBundle(directory);
  if (!opened.ok) return reportCannotRun(opened.diagnostics);
  const reviewed = known === null ? null : await readKnownDigests(known);
  if (reviewed?.ok === false) return reportCannotRun(reviewed.diagnostics);

  const { bundle } = opened;
  const plan = readPlanUnlessOldBundle(bundle);
  const { kinds, sharedCode } = readScripts(bundle, plan);
  const examples =
    plan === null
      ? selectOldReleaseExamples(bundle.plans, bundle.present, bundle.omitted)
      : selectExampleScripts(plan, (host) => !bundle.absent.includes(host));
  const changes = summarizeChanges(examples, (path) => readRecoveryScript(bundle, path));
  const { usual, other } = splitUsualFromOtherCode(kinds, changes);
  const digests = listReviewDigests(bundle, sharedCode);
  const fresh = reviewed && selectUnreviewed(bundle, digests, reviewed.digests);
  const diagnostics = describeFindings(bundle);
  return {
    exit: diagnostics.length > 0 || (fresh !== null && fresh.length > 0) ? 1 : 0,
    diagnostics,
    result: {
      directory,
      manifest: bundle.manifest,
      absent: bundle.absent,
      changes,
      readingList: countLinesToRead([...usual.kinds, ...other.kinds]),
      parts: { usual: summarizeCodePortion(usual), other: summarizeCodePortion(other) },
      digests,
      fresh,
    },
  };
}

/** Parses the bundle's plan.json. Returns null if the file is invalid, or the bundle is from an earlier release. */
function readPlanUnlessOldBundle({ isEarlier, scan }: OpenBundle): Plan | null {
  const read = isEarlier ? null : readPlan(scan.texts.get('plan.json') ?? '', 'plan.json');
  return read?.ok ? read.plan : null;
}

const utilities = [
  ...['recover.sh', 'remote.sh', 'set-up.sh', 'save-images.sh', 'serve-images.sh'],
  ...['triage.sh', 'before/watch.sh', 'review.sh'],
];

/**
 * Reads a bundle's scripts, in the order in which the compiler generated them. The order matters because a shared
 * function is counted only in the first script that contains it. In another order, the line counts would differ from
 * those in AUDIT.md.
 */
function readScripts(bundle: OpenBundle, plan: Plan | null) {
  const planned =
    plan?.scripts.map(({ path }) => path) ?? mapOldReleaseScriptsToHosts(bundle.plans).keys();
  const reading = createReadingList();
  const ofJobs = new Set<string>();
  for (const path of new Set([...planned, ...utilities, ...bundle.sums.keys()])) {
    const text = bundle.sums.has(path) && readExecutable(bundle, path);
    if (text) reading.add(path, text);
    if (text && isRecoveryScript(text)) ofJobs.add(path);
  }
  // Keep only shared functions. A function private to a script such as triage.sh is covered by that script's digest.
  const sharedCode = reading
    .shared()
    .filter(({ subject, scripts }) => subject !== '' || scripts.some((path) => ofJobs.has(path)));
  return { kinds: reading.kinds(), sharedCode };
}

/** Summarizes a portion of the code for --json: its line count, scripts, functions and library folders. */
function summarizeCodePortion(part: CodePart) {
  const { kinds, modules, lines } = part;
  return {
    lines,
    scripts: kinds.flatMap(({ paths }) => paths),
    /** The digests of the functions in this portion of the code. */
    functions: listFunctions(part).map(({ text }) => sha256(text)),
    subjects: modules.map(({ number, name, lines, fingerprint }) => ({
      number,
      name,
      lines,
      fingerprint,
    })),
  };
}
