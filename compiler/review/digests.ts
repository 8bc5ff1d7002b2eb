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
  /**
   * A digest that an unrelated edit of the inventory does not change. It ignores the inventory's digest, line numbers
   * and the individual client hosts.
   */
  readonly comparable: string;
  readonly name: string;
  /** For a function, its module, such as `promotion`. For anything else, `scripts`. */
  readonly subject: string;
  readonly lines: number;
  readonly scripts: readonly string[];
  /** The host's settings, if this item is a client host. */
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

/** Returns a script without its shared functions, which have digests of their own. */
function getOwnCode(text: string): string {
  const { main, functions } = splitScript(text);
  if (isRecoveryScript(text)) return main;
  // In earlier releases, a utility such as triage.sh had no subject headings, and was digested as a whole file.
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
  // If only the client hosts are unknown, every file has matched exactly. Those files contain the client hosts' values,
  // so the values have been reviewed too.
  if (fresh.every(({ values }) => values !== undefined)) return [];
  const earlier = digestEarlierCounterparts(bundle, standIns);
  return fresh.filter(
    ({ name }) => !covered.has(earlier.get(name.replace(/^(?:page|file) /u, '')) ?? ''),
  );
}

/**
 * For each file, reconstructs the digest that the earlier release which compiled the bundle would have printed. See
 * earlier-stand-ins.ts.
 */
function digestEarlierCounterparts(
  bundle: OpenBundle,
  { comparisons, inventory }: StandIns,
): ReadonlyMap<string, string> {
  const digests = [...getInventoryDigests(bundle), ...inventory];
  const normalize = (text: string) => removeChangeLines(maskDigests(getOwnCode(text), digests));
  const files = [...comparisons].flatMap(([path, comparison]) => {
    const old = readExecutable(bundle, path);
    // Skip a file that already contains the name of a stand-in. It could have been edited to look like the reviewed
    // counterpart.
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

/**
 * Releases with format plan/3 recorded digests of smaller pieces than we do. Returns the current digests of each main
 * section and runtime whose pieces have all been reviewed.
 */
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

/** Reads the inventory's digests from the first plan.json. All plans in a bundle have the same ones. */
function getInventoryDigests({ scan }: OpenBundle): readonly string[] {
  const [, plan = ''] = [...scan.texts].find(([path]) => path.endsWith('plan.json')) ?? [];
  return plan.match(/(?<=^ {2}"(?:inventory|runDigest)": ")[0-9a-f]{64}(?=",$)/gmu) ?? [];
}

/**
 * Replaces the inventory's digests with zeros. A text that already contains such zeros is returned unchanged, because
 * somebody could otherwise edit a digest to zeros without changing the result.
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
