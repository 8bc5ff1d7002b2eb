// Verifies a bundle, lists its changes and the code to review, and finds what is new since an earlier review.

import { compareIds } from '../cluster/hosts.ts';
import { type Report, reportCannotRun } from '../diagnostics/result.ts';
import { isRecoveryScript } from '../emit/parts.ts';
import {
  createReadingList,
  planReading,
  type ScriptKind,
  type SharedCode,
} from '../emit/review/reading-list.ts';
import { countLines } from '../emit/review/sections.ts';
import {
  arrangeBySubject,
  type CodePart,
  type CodeParts,
  listFunctions,
} from '../emit/review/subjects.ts';
import { type ChangeSummary, selectExamples, summarizeChanges } from '../emit/review/summary.ts';
import { sha256 } from '../io/sha256.ts';
import type { Plan } from '../plan/ir.ts';
import { readPlan } from '../plan/read.ts';
import { analyzeScript } from './commands.ts';
import {
  listDigests,
  type NamedDigest,
  readExecutable,
  readKnownDigests,
  selectUnreviewed,
} from './digests.ts';
import { describeFindings, type OpenBundle, openBundle, readRecoveryScript } from './open.ts';
import { isPlan3Script, listPlan3Steps } from './plan3.ts';
import { compileStandIns } from './stand-ins.ts';

/** The --json result. In its released field names, "page" is the main section and "engine" the runtime. */
export interface ReviewResult {
  readonly directory: string;
  /** The sha256 of SHA256SUMS. */
  readonly manifest: string;
  readonly scripts: number;
  /** Hosts whose scripts are omitted from this per-host archive. */
  readonly absent: readonly string[];
  /** The changes of the first plan. Empty for early releases, whose scripts do not list their changes. */
  readonly changes: ChangeSummary;
  readonly pageLines: number;
  /** The digests of the runtimes: one, unless a script was changed. */
  readonly engines: readonly string[];
  readonly functionsVariants: number;
  readonly kinds: readonly Omit<ReturnType<typeof describeKind>, 'mutating'>[];
  /** All scripts, including utilities such as triage.sh. Those of the usual recovery come first. */
  readonly readingList: readonly { readonly paths: readonly string[]; readonly lines: number }[];
  /**
   * The code of the usual recovery and the remaining code, each by subject. Scripts of early releases have no subjects.
   */
  readonly parts: Readonly<Record<keyof CodeParts, ReturnType<typeof describePart>>>;
  readonly engine: readonly ReviewedPiece[];
  readonly functions: readonly ReviewedPiece[];
  readonly digests: readonly NamedDigest[];
  /** The items that `--known` does not cover, or null without that option. */
  readonly fresh: readonly NamedDigest[] | null;
}

type ReviewedPiece = ReturnType<typeof describeSharedCode>;

/**
 * `known` is the path of a file with the digests that have been reviewed. The exit status is 1 if the bundle has any
 * other code.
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
  const plans = readPlans(bundle);
  const { all, kinds, pieces, library } = readScripts(bundle);
  const changes = summarizeBundleChanges(bundle, plans);
  const { usual, other } = arrangeBySubject(all, changes);
  const unheaded = pieces.filter(({ subject }) => subject === '');
  const standIns = compileStandIns(bundle, plans);
  const digests = listDigests(bundle, [...library, ...unheaded], standIns);
  const fresh = reviewed && selectUnreviewed(bundle, digests, reviewed.digests, standIns);
  const diagnostics = describeFindings(bundle);

  const described = kinds.map(describeKind);
  const mainSections = digests.filter(({ name }) => name.startsWith('page '));
  const runtimes = pieces.filter(({ isRuntime }) => isRuntime);
  const describePieces = (some: readonly SharedCode[]) =>
    some.map((each) => describeSharedCode(each, described));
  return {
    exit: diagnostics.length > 0 || (fresh !== null && fresh.length > 0) ? 1 : 0,
    diagnostics,
    result: {
      directory,
      manifest: bundle.manifest,
      absent: bundle.absent,
      scripts: mainSections.length,
      changes,
      pageLines: mainSections.reduce((sum, { lines }) => sum + lines, 0),
      engines: runtimes.map(({ digest }) => digest),
      functionsVariants: new Set(kinds.map(({ paths: [path = ''] }) => functionsAt(path, pieces)))
        .size,
      kinds: described.map(({ mutating, ...kind }) => kind),
      readingList: planReading([...usual.kinds, ...other.kinds]),
      parts: { usual: describePart(usual), other: describePart(other) },
      engine: describePieces(runtimes),
      functions: describePieces(pieces.filter(({ isRuntime }) => !isRuntime)),
      digests,
      fresh,
    },
  };
}

/** The text of each plan.json by its folder, in the order in which the compiler emits them. */
function listPlanTexts({ scan }: OpenBundle) {
  return [...scan.texts]
    .filter(([path]) => path.endsWith('plan.json'))
    .map(([path, text]) => [path.slice(0, -'plan.json'.length), text] as const)
    .sort(([a], [b]) => compareIds(a.slice(0, -1), b.slice(0, -1)));
}

function readPlans(bundle: OpenBundle): ReadonlyMap<string, Plan> {
  return new Map(
    listPlanTexts(bundle).flatMap(([folder, text]) => {
      const read = readPlan(text, `${folder}plan.json`);
      return read.ok ? [[folder, read.plan] as const] : [];
    }),
  );
}

/**
 * Summarizes the first plan whose recovery host's scripts are present. A per-host archive lacks those of other hosts.
 */
function summarizeBundleChanges(bundle: OpenBundle, plans: ReadonlyMap<string, Plan>) {
  const candidates = [...plans];
  const [folder = '', plan] =
    candidates.find(([, { recovery }]) => bundle.present.includes(recovery.host)) ??
    candidates[0] ??
    [];
  const isHere = ({ path }: { readonly path: string }) => !bundle.omitted.has(folder + path);
  const examples =
    plan && selectExamples({ ...plan, scripts: plan.scripts.filter(isHere) }, folder);
  return summarizeChanges(examples ?? [], (path) => readRecoveryScript(bundle, path));
}

/** `all` and `library` include the utilities, while `kinds` and `pieces` are those of the recovery scripts. */
function readScripts(bundle: OpenBundle) {
  const [everything, recovery] = [createReadingList(), createReadingList()];
  for (const path of orderAsEmitted(bundle)) {
    const text = readExecutable(bundle, path);
    if (text) everything.add(path, text);
  }
  for (const path of bundle.sums.keys()) {
    const text = readExecutable(bundle, path);
    if (text && isRecoveryScript(text)) recovery.add(path, text);
  }
  const library = everything.shared().filter(({ subject }) => subject !== '');
  return { all: everything.kinds(), kinds: recovery.kinds(), pieces: recovery.shared(), library };
}

/** Each plan's scripts, then its utilities. */
function orderAsEmitted(bundle: OpenBundle): readonly string[] {
  const utilities = ['recover.sh', 'set-up.sh', 'triage.sh', 'before/watch.sh', 'review.sh'];
  const ordered = listPlanTexts(bundle).flatMap(([folder]) => [
    ...[...bundle.scripts.keys()].filter((path) => path.startsWith(folder)),
    ...utilities.map((name) => folder + name),
  ]);
  return [...new Set([...ordered, ...utilities, ...bundle.sums.keys()])].filter((path) =>
    bundle.sums.has(path),
  );
}

function describePart(part: CodePart) {
  const { kinds, subjects, lines } = part;
  return {
    lines,
    scripts: kinds.flatMap(({ paths }) => paths),
    /** The digests of its functions. */
    functions: listFunctions(part).map(({ text }) => sha256(text)),
    subjects: subjects.map(({ number, name, lines, fingerprint }) => ({
      number,
      name,
      lines,
      fingerprint,
    })),
  };
}

function functionsAt(path: string, pieces: readonly SharedCode[]): string {
  return pieces.flatMap((each) => (each.scripts.includes(path) ? each.digest : [])).join();
}

function describeKind({ paths, title, text, main }: ScriptKind) {
  const analysis = analyzeScript(text);
  const commands = isPlan3Script(text)
    ? listPlan3Steps(main).flatMap(({ lines }) => lines)
    : analysis.commands;
  return { paths, title, lines: countLines(main), ...analysis, commands };
}

function describeSharedCode(
  { name, lines, digest, isRuntime, scripts }: SharedCode,
  kinds: readonly ReturnType<typeof describeKind>[],
) {
  const carriers = new Set(scripts);
  return {
    name,
    kind: isRuntime ? 'settings' : 'function',
    acts: kinds.some(({ mutating }) => mutating.has(name)),
    lines,
    digest,
    scripts: scripts.length,
    // Indexes into the list of kinds.
    kinds: kinds.flatMap(({ paths }, at) => (paths.some((path) => carriers.has(path)) ? [at] : [])),
  };
}
