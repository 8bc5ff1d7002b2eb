// Verifies a bundle, lists the code to review, and finds what is new since an earlier review.

import { join } from 'node:path';
import { findPlans, mapScriptHosts } from '../bundle/detect.ts';
import { isFile } from '../bundle/tree.ts';
import { compareIds } from '../cluster/hosts.ts';
import { createDiagnostic, type Diagnostic } from '../diagnostics/diagnostic.ts';
import { splitScript } from '../emit/parts.ts';
import {
  countLines,
  createReadingList,
  type ScriptKind,
  type SharedCode,
} from '../emit/review/reading-list.ts';
import { inputName, readInput, readText } from '../io/read.ts';
import { sha256 } from '../io/sha256.ts';
import { compareText } from '../text/characters.ts';
import { analyzeScript } from './commands.ts';
import { type OpenBundle, openBundle, readRecoveryScript, verifyChecksums } from './open.ts';
import { isPlan3Script, listPlan3Steps, splitPlan3Script } from './plan3.ts';

/** `exit` is 1 for new code or a checksum mismatch, and 2 if the review could not run. */
export interface ReviewOutcome {
  readonly exit: 0 | 1 | 2;
  readonly diagnostics: readonly Diagnostic[];
  readonly result: ReviewResult | null;
}

/** The --json result. In its released field names, "page" is the main section and "engine" the runtime. */
export interface ReviewResult {
  readonly directory: string;
  /** The sha256 of SHA256SUMS. */
  readonly manifest: string;
  readonly scripts: number;
  /** Hosts whose scripts are omitted from this per-host archive. */
  readonly absent: readonly string[];
  readonly pageLines: number;
  /** The digests of the runtimes: one, unless a script was changed. */
  readonly engines: readonly string[];
  readonly functionsVariants: number;
  readonly kinds: readonly Omit<ReturnType<typeof describeKind>, 'mutating'>[];
  /** All scripts, including utilities such as triage.sh, in the order of REVIEW.md. */
  readonly readingList: ReturnType<typeof buildReadingList>;
  readonly engine: readonly ReviewedPiece[];
  readonly functions: readonly ReviewedPiece[];
  /** A digest of each main section, function and other executable file. */
  readonly digests: readonly NamedDigest[];
  /** The items that `--known` does not cover, or null without that option. */
  readonly fresh: readonly NamedDigest[] | null;
}

type ReviewedPiece = ReturnType<typeof describeSharedCode>;

export interface NamedDigest {
  readonly sha256: string;
  /** Computed with the inventory digest masked, because that changes with every edit. */
  readonly comparable: string;
  readonly name: string;
  readonly lines: number;
  readonly scripts: readonly string[];
}

/** Reviews the bundle in a directory. `known` is a file of digests that were reviewed before. */
export async function reviewBundle(
  directory: string,
  known: string | null,
): Promise<ReviewOutcome> {
  const bundle = openBundle(directory);
  if ('code' in bundle) return { exit: 2, diagnostics: [bundle], result: null };
  const reviewed = known === null ? null : await readKnown(known);
  if (reviewed !== null && 'code' in reviewed) {
    return { exit: 2, diagnostics: [reviewed], result: null };
  }
  const { kinds, pieces, own } = readScripts(bundle);
  const byName = (a: NamedDigest, b: NamedDigest) => compareText(a.name, b.name);
  const diagnostics = [...verifyChecksums(bundle), ...checkFunctionCopies(pieces)];
  const digests = [
    ...own.sort(byName),
    ...pieces
      .map(({ digest, name, lines, scripts }) => {
        const named = { name: `function ${name}`, lines, scripts };
        return { sha256: digest, comparable: digest, ...named };
      })
      .sort(byName),
  ];
  const covered = reviewed && new Set([...reviewed, ...translatePlan3Digests(bundle, reviewed)]);
  const fresh =
    covered && digests.filter((item) => !covered.has(item.sha256) && !covered.has(item.comparable));
  const described = kinds.map(describeKind);
  const mainSections = own.filter(({ name }) => name.startsWith('page '));
  const runtimes = pieces.filter(({ isRuntime }) => isRuntime);
  const reviewedPieces = (some: readonly SharedCode[]) =>
    some.map((each) => describeSharedCode(each, described));
  return {
    exit: diagnostics.length > 0 || (fresh !== null && fresh.length > 0) ? 1 : 0,
    diagnostics,
    result: {
      directory,
      manifest: bundle.manifest,
      absent: [...new Set(bundle.elsewhere.values())],
      scripts: mainSections.length,
      pageLines: mainSections.reduce((sum, { lines }) => sum + lines, 0),
      engines: runtimes.map(({ digest }) => digest),
      functionsVariants: new Set(kinds.map(({ paths: [path = ''] }) => functionsAt(path, pieces)))
        .size,
      kinds: described.map(({ mutating, ...kind }) => kind),
      readingList: buildReadingList(bundle),
      engine: reviewedPieces(runtimes),
      functions: reviewedPieces(pieces.filter(({ isRuntime }) => !isRuntime)),
      ...{ digests, fresh },
    },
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

/** Orders the scripts as the compiler emits them: each plan's scripts, then its utilities. */
function buildReadingList(bundle: OpenBundle) {
  const utilities = ['recover.sh', 'triage.sh', 'before/watch.sh', 'review.sh'];
  const ordered = [...findPlans(bundle.directory)]
    .sort(([a], [b]) => compareIds(a.slice(0, -1), b.slice(0, -1)))
    .flatMap(([folder, plan]) => [
      ...mapScriptHosts(plan, folder).keys(),
      ...utilities.map((name) => folder + name),
    ]);
  const list = createReadingList();
  for (const path of new Set([...ordered, ...utilities, ...bundle.sums.keys()])) {
    const text = bundle.sums.has(path) ? readExecutable(bundle, path) : null;
    if (text) list.add(path, text);
  }
  return list
    .kinds()
    .map(({ paths, main, added }) => ({ paths, lines: countLines(main) + added.lines }));
}

/** Returns the digests of those parts of plan/3 scripts whose finer-grained pieces were all reviewed. */
function translatePlan3Digests(
  bundle: OpenBundle,
  reviewed: ReadonlySet<string>,
): readonly string[] {
  const inventory = inventoryDigest(bundle);
  const isReviewed = (code: string) =>
    reviewed.has(sha256(code)) || reviewed.has(sha256(maskInventoryDigest(code, inventory)));
  return [...bundle.sums.keys()].flatMap((path) => {
    const text = readRecoveryScript(bundle, path);
    if (text === null || !isPlan3Script(text)) return [];
    const { main, functions, runtime } = splitScript(text);
    const pieces = splitPlan3Script(text);
    const settings = pieces.functions.filter(
      (code) => !functions.some((each) => each.text === code),
    );
    return [
      ...([...pieces.main, ...settings].every(isReviewed) ? [sha256(main)] : []),
      ...(pieces.runtime.every(isReviewed) ? [sha256(runtime)] : []),
    ];
  });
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

/** Computes the digest of each main section and of each other executable file. */
function readScripts(bundle: OpenBundle) {
  const reader = createReadingList();
  const own: NamedDigest[] = [];
  const inventory = inventoryDigest(bundle);
  for (const [path, sum] of bundle.sums) {
    const text = readRecoveryScript(bundle, path);
    const file = text === null ? readExecutable(bundle, path) : text;
    if (file === null) continue;
    const main = text === null ? null : reader.add(path, text);
    const [what, digest] = main === null ? ['file', sum] : ['page', sha256(main)];
    own.push({
      sha256: digest,
      comparable: file === '' ? digest : sha256(maskInventoryDigest(main ?? file, inventory)),
      name: `${what} ${path}`,
      lines: file === '' ? 0 : countLines(main ?? file),
      scripts: [path],
    });
  }
  return { kinds: reader.kinds(), pieces: reader.shared(), own };
}

/** Anything that is not one of these documents is treated as executable. */
const documents =
  /(?:^|\/)(?:(?:plan|inventory)\.json|(?:README|REVIEW|RUNBOOK)\.md|RUNBOOK\.html|SHA256SUMS)$/u;

/** Returns a script's text, an empty string for other executables, and null for documents. */
function readExecutable({ directory }: OpenBundle, path: string): string | null {
  if (documents.test(path) || !isFile(join(directory, path))) return null;
  const text = path.endsWith('.sh') ? readText(join(directory, path)) : '';
  return typeof text === 'string' ? text : '';
}

/** Reads the inventory digest, which all plans in a bundle share. */
function inventoryDigest({ directory, sums }: OpenBundle): string | null {
  const path = [...sums.keys()].find((each) => /^(?:[^/]+\/)?plan\.json$/u.test(each));
  const text =
    path !== undefined && isFile(join(directory, path)) && readText(join(directory, path));
  return /^ {2}"inventory": "([0-9a-f]{64})",$/mu.exec(String(text))?.[1] ?? null;
}

/**
 * Masks the inventory digest with zeros. Text that already contains the mask is left alone, so that
 * no other edit can produce the same result.
 */
function maskInventoryDigest(text: string, inventory: string | null): string {
  if (inventory === null) return text;
  const token = inventory.slice(0, 12);
  const zeros = '0'.repeat(12);
  if (text.includes(zeros)) return text;
  return text.replaceAll(inventory, '0'.repeat(64)).replaceAll(token, zeros);
}

/** Reports copies of a function that differ from its most common version. */
function checkFunctionCopies(pieces: readonly SharedCode[]): readonly Diagnostic[] {
  const usual = new Map<string, SharedCode>();
  for (const piece of pieces) {
    const known = usual.get(piece.name);
    if (known === undefined || piece.scripts.length > known.scripts.length) {
      usual.set(piece.name, piece);
    }
  }
  return pieces.flatMap(({ name, digest, scripts: [file = ''] }) => {
    const expected = usual.get(name);
    if (expected === undefined || expected.digest === digest) return [];
    return createDiagnostic('REV005', file, {
      what: `${file}: ${name} is sha256:${digest}, in ${expected.scripts.length} other script(s) sha256:${expected.digest}`,
      why: 'Each function is reviewed only once, so all copies must be identical.',
      remedy: 'Do not run the script. Compile again and compare.',
    });
  });
}

/** Parses the output of `plan review --digests`. */
async function readKnown(given: string): Promise<ReadonlySet<string> | Diagnostic> {
  const file = inputName(given);
  const text = await readInput(given);
  if (typeof text !== 'string') return text;
  const known = new Set<string>();
  for (const [index, line] of text.split(/\r?\n/u).entries()) {
    if (line === '' || line.startsWith('#')) continue;
    const digest = /^([0-9a-f]{64}) {2}./u.exec(line)?.[1];
    if (digest === undefined) {
      return createDiagnostic('REV006', [file, { line: index + 1, column: 1 }], {
        what: `expected a digest and a name, found: ${line.slice(0, 80)}`,
        why: 'The file may be corrupt, so it cannot show what was reviewed.',
        remedy: 'Regenerate the file with: plan review DIR --digests',
      });
    }
    known.add(digest);
  }
  return known;
}
