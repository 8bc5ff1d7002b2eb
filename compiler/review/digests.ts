// The digests that `plan review --digests` records, and that `--known` compares.

import type { Host } from '../cluster/hosts.ts';
import { createDiagnostic } from '../diagnostics/diagnostic.ts';
import { fail, type Result } from '../diagnostics/result.ts';
import { removeChangeLines } from '../emit/changes/list.ts';
import { memoize } from '../emit/memoize.ts';
import { isRecoveryScript, maskPlanFamily, removeFunctions, splitScript } from '../emit/parts.ts';
import type { SharedCode } from '../emit/review/reading-list.ts';
import { countLines } from '../emit/review/sections.ts';
import { inputName, planLimit, readInputText } from '../io/read.ts';
import { sha256 } from '../io/sha256.ts';
import { digestJson } from '../plan/digest.ts';
import { compareText } from '../text/characters.ts';
import { isTableEdit, listEdits, reconstructCounterpart } from './earlier-stand-ins.ts';
import { type OpenBundle, readBundleFile, readRecoveryScript } from './open.ts';
import { isPlan3Script, splitPlan3Script } from './plan3.ts';
import type { StandIns } from './stand-ins.ts';

export interface NamedDigest {
  readonly sha256: string;
  /** Computed without what an unrelated edit changes: the inventory digest, line numbers and client hosts. */
  readonly comparable: string;
  readonly name: string;
  /** That of a function, such as `promotion`, and `scripts` for everything else. */
  readonly subject: string;
  readonly lines: number;
  readonly scripts: readonly string[];
  /** Only for a client host. */
  readonly values?: Omit<Host, 'id' | 'notes' | 'zone'>;
}

export const scriptsSubject = 'scripts';

/** Anything that is not one of these documents is treated as executable. */
const documents =
  /(?:^|\/)(?:(?:plan|inventory)\.json|README\.md|(?:REVIEW|RUNBOOK|manual\/[\w-]+)\.(?:md|html)|SHA256SUMS)$/u;

export const isDocument = (path: string): boolean => documents.test(path);

/** Returns a script's text, an empty string for other executables, and null for documents. */
export function readExecutable(bundle: OpenBundle, path: string): string | null {
  if (isDocument(path) || !bundle.scan.files.has(path)) return null;
  return (path.endsWith('.sh') && readBundleFile(bundle, path)) || '';
}

/** A digest of each main section, other executable file, function and client host. */
export function listDigests(
  bundle: OpenBundle,
  sharedCode: readonly SharedCode[],
  standIns: StandIns | null,
): readonly NamedDigest[] {
  const inventory = getInventoryDigests(bundle);
  const digestStandIn = memoize((text) =>
    digestComparable(getOwnCode(text), standIns?.inventory ?? []),
  );
  const files = [...bundle.sums].flatMap(([path, sum]) => {
    const text = readExecutable(bundle, path);
    if (text === null) return [];
    const [code, standIn] = [getOwnCode(text), standIns?.texts.get(path)];
    const own = text === '' ? sum : digestComparable(code, inventory);
    return {
      sha256: code === text ? sum : sha256(code),
      comparable: standIn === undefined ? own : digestStandIn(standIn),
      name: `${isRecoveryScript(text) ? 'page' : 'file'} ${path}`,
      subject: scriptsSubject,
      lines: text === '' ? 0 : countLines(code),
      scripts: [path],
    };
  });
  const functions = sharedCode.map(({ digest, name, subject, lines, scripts }) => ({
    sha256: digest,
    comparable: digest,
    name: `function ${name}`,
    subject: subject || scriptsSubject,
    lines,
    scripts,
  }));
  const hosts = (standIns?.clients ?? []).map(({ id, notes: _, zone: __, ...values }) => {
    const digest = digestJson({ id, ...values });
    return {
      sha256: digest,
      comparable: digest,
      name: `host ${id}`,
      subject: scriptsSubject,
      lines: 0,
      scripts: [],
      values,
    };
  });
  const byName = (a: NamedDigest, b: NamedDigest) => compareText(a.name, b.name);
  return [...files.sort(byName), ...functions.sort(byName), ...hosts];
}

/** What is left of a script without the functions that have digests of their own. */
function getOwnCode(text: string): string {
  const { main, functions } = splitScript(text);
  if (isRecoveryScript(text)) return main;
  // The utilities of earlier releases have no subjects, and their digests are those of the whole file.
  const shared = functions.filter(({ subject }) => subject !== '');
  return shared.length === 0 ? text : removeFunctions(text, shared);
}

function digestComparable(code: string, inventory: readonly string[]): string {
  return sha256(removeChangeLines(maskDigests(maskPlanFamily(code), inventory)));
}

/** The items that are not among the reviewed digests. */
export function selectUnreviewed(
  bundle: OpenBundle,
  digests: readonly NamedDigest[],
  reviewed: ReadonlySet<string>,
  standIns: StandIns | null,
): readonly NamedDigest[] {
  const covered = new Set([...reviewed, ...translatePlan3Digests(bundle, reviewed)]);
  const fresh = digests.filter(
    (item) => !covered.has(item.sha256) && !covered.has(item.comparable),
  );
  if (standIns === null || standIns.comparisons.size === 0) return fresh;
  // Files that are known as they are contain the values of the client hosts.
  if (fresh.every(({ values }) => values !== undefined)) return [];
  const earlier = digestEarlierCounterparts(bundle, standIns);
  return fresh.filter(
    ({ name }) => !covered.has(earlier.get(name.replace(/^(?:page|file) /u, '')) ?? ''),
  );
}

/** By path, what the release that compiled the bundle printed for each file. */
function digestEarlierCounterparts(
  bundle: OpenBundle,
  { comparisons, inventory }: StandIns,
): ReadonlyMap<string, string> {
  const digests = [...getInventoryDigests(bundle), ...inventory];
  const normalize = (text: string) => removeChangeLines(maskDigests(getOwnCode(text), digests));
  const files = [...comparisons].flatMap(([path, comparison]) => {
    const old = readExecutable(bundle, path);
    // A file that names a stand-in itself could pass for its own counterpart.
    if (!old || old.includes('stand-in-')) return [];
    return {
      path,
      comparison,
      old: normalize(old),
      edits: listEdits(normalize(comparison.text), normalize(comparison.counterpart)),
    };
  });
  const tables = new Map(files.flatMap(({ edits }) => edits.filter(isTableEdit)));
  return new Map(
    files.map(({ path, old, edits, comparison }) => [
      path,
      sha256(reconstructCounterpart(old, [...edits, ...tables], comparison)),
    ]),
  );
}

/** Returns the digests of those parts of plan/3 scripts whose finer-grained pieces were all reviewed. */
function translatePlan3Digests(
  bundle: OpenBundle,
  reviewed: ReadonlySet<string>,
): readonly string[] {
  const inventory = getInventoryDigests(bundle);
  const isReviewed = (code: string) =>
    reviewed.has(sha256(code)) || reviewed.has(sha256(maskDigests(code, inventory)));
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

/** All plans in a bundle share them. */
function getInventoryDigests({ scan }: OpenBundle): readonly string[] {
  const [, plan = ''] = [...scan.texts].find(([path]) => path.endsWith('plan.json')) ?? [];
  return plan.match(/(?<=^ {2}"(?:inventory|runDigest)": ")[0-9a-f]{64}(?=",$)/gmu) ?? [];
}

/**
 * Masks the digests of the inventory with zeros. Text that already contains the mask is left alone,
 * so that no other edit can produce the same result.
 */
function maskDigests(text: string, digests: readonly string[]): string {
  const zeros = '0'.repeat(12);
  if (text.includes(zeros)) return text;
  return digests.reduce(
    (masked, digest) =>
      masked.replaceAll(digest, '0'.repeat(64)).replaceAll(digest.slice(0, 12), zeros),
    text,
  );
}

/** Parses the output of `plan review --digests`. */
export async function readKnownDigests(
  given: string,
): Promise<Result<{ digests: ReadonlySet<string> }>> {
  const input = await readInputText(given, planLimit);
  if (!input.ok) return input;
  const digests = new Set<string>();
  for (const [index, line] of input.text.split(/\r?\n/u).entries()) {
    if (line === '' || line.startsWith('#')) continue;
    const digest = /^([0-9a-f]{64}) {2}./u.exec(line)?.[1];
    if (digest === undefined) {
      return fail(
        createDiagnostic('REV006', [inputName(given), { line: index + 1, column: 1 }], {
          what: `expected a digest and a name, found: ${line.slice(0, 80)}`,
          why: 'The file may be corrupt, so it cannot show what was reviewed.',
          remedy: 'Regenerate the file with: plan review DIR --digests',
        }),
      );
    }
    digests.add(digest);
  }
  return { ok: true, digests };
}
