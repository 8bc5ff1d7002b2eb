// A bundle -> what there is to review, what is new since an earlier review, and what does not match.

import { join } from 'node:path';
import { isFile } from '../bundle/tree.ts';
import { describeAbsentHosts } from '../cluster/hosts.ts';
import { createDiagnostic, type Diagnostic } from '../diagnostics/diagnostic.ts';
import {
  countLines,
  createReadingList,
  type ReadPiece,
  type ScriptKind,
} from '../emit/review/reading-list.ts';
import { inputName, readInput, readText } from '../io/read.ts';
import { compareText } from '../util/characters.ts';
import { sha256 } from '../util/sha256.ts';
import { type OpenBundle, openBundle, readRecoveryScript, verifyChecksums } from './open.ts';

/** `exit`: 0 nothing new, 1 something new or not as stated, 2 could not. */
export interface ReviewOutcome {
  readonly exit: 0 | 1 | 2;
  readonly diagnostics: readonly Diagnostic[];
  readonly result: ReviewResult | null;
}

/** What a person reviews, as machines read it. */
interface ReviewResult {
  readonly directory: string;
  /** The sha256 of SHA256SUMS. */
  readonly manifest: string;
  readonly scripts: number;
  /** The hosts whose scripts are not there: an archive for another host leaves them out. */
  readonly absent: readonly string[];
  readonly pageLines: number;
  /** The digests of the frames: one, unless a script was changed. */
  readonly engines: readonly string[];
  readonly functionsVariants: number;
  readonly kinds: readonly ReturnType<typeof kindOf>[];
  readonly engine: readonly ReviewedPiece[];
  readonly functions: readonly ReviewedPiece[];
  /** A digest of each page, function and other file that can run, by name. */
  readonly digests: readonly NamedDigest[];
  /** What no known digest has; null if no known digests were given. */
  readonly fresh: readonly NamedDigest[] | null;
}

type ReviewedPiece = ReturnType<typeof pieceOf>;

/** A page, a function, or a file that can run and has neither. */
interface NamedDigest {
  readonly sha256: string;
  /** The digest without that of the inventory, which changes with every value. `--known` compares it. */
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
  const fresh =
    reviewed &&
    digests.filter((each) => ![each.sha256, each.comparable].some((it) => reviewed.has(it)));
  const pages = own.filter(({ name }) => name.startsWith('page '));
  const frames = pieces.filter(({ isFrame }) => isFrame);
  const reviewedPieces = (some: readonly ReadPiece[]) => some.map((each) => pieceOf(each, kinds));
  return {
    exit: diagnostics.length > 0 || (fresh !== null && fresh.length > 0) ? 1 : 0,
    diagnostics,
    result: {
      directory,
      manifest: bundle.manifest,
      absent: [...new Set(bundle.elsewhere.values())],
      scripts: pages.length,
      pageLines: pages.reduce((sum, { lines }) => sum + lines, 0),
      engines: frames.map(({ digest }) => digest),
      functionsVariants: new Set(kinds.map(({ paths: [path = ''] }) => functionsAt(path, pieces)))
        .size,
      kinds: kinds.map(kindOf),
      engine: reviewedPieces(frames),
      functions: reviewedPieces(pieces.filter(({ isFrame }) => !isFrame)),
      ...{ digests, fresh },
    },
  };
}

function functionsAt(path: string, pieces: readonly ReadPiece[]): string {
  return pieces.flatMap((each) => (each.scripts.includes(path) ? each.digest : [])).join();
}

/** A kind with what its page says: proofs, changing commands, and waits with their limits. */
function kindOf({ paths, title, page }: ScriptKind) {
  const bodyOf = (name: string) => {
    const [, body = ''] =
      new RegExp(`^(?:${name})\\(\\) \\{\\n([\\s\\S]*?)\\n\\}`, 'mu').exec(page) ?? [];
    const joined = body.replace(/ \\\n\s*/gu, ' ').split('\n');
    return joined.map((line) => line.trim()).filter((line) => line !== '' && !line.startsWith('#'));
  };
  const commands = bodyOf('change|commands');
  const waits = commands.flatMap((line) => {
    const [, seconds, until] = /^await (\d+) (?:'[^']*'|"[^"]*") '([^']*)'/u.exec(line) ?? [];
    return seconds === undefined
      ? []
      : [{ by: 'await', seconds: `${seconds} s`, until: until ?? null }];
  });
  // Scripts of earlier releases state the limits of their waits as values.
  for (const [, by = '', seconds] of page.matchAll(/^readonly (DEADLINE_[A-Z]+)='(\d+)'$/gmu)) {
    waits.push({ by, seconds: `${seconds} s`, until: null });
  }
  return {
    paths,
    title,
    lines: countLines(page),
    waits,
    guards: bodyOf('prove|guards'),
    commands: commands.filter((line) => line.startsWith('run ')),
  };
}

function pieceOf(
  { name, lines, digest, isFrame, scripts }: ReadPiece,
  kinds: readonly ScriptKind[],
) {
  const carriers = new Set(scripts);
  return {
    name,
    kind: isFrame ? 'settings' : 'function',
    // Whether a page runs it to change something. Otherwise it only looks, or others call it.
    acts: kinds.some(({ page }) => page.includes(`run ${name} `)),
    lines,
    digest,
    scripts: scripts.length,
    // By their place in the list of kinds.
    kinds: kinds.flatMap(({ paths }, at) => (paths.some((path) => carriers.has(path)) ? [at] : [])),
  };
}

/** Every script, and the other files that can run. */
function readScripts(bundle: OpenBundle) {
  const reader = createReadingList();
  const own: NamedDigest[] = [];
  const inventory = inventoryDigest(bundle);
  for (const [path, sum] of bundle.sums) {
    const text = readRecoveryScript(bundle, path);
    const file = text === null ? otherFile(bundle, path) : text;
    if (file === null) continue;
    const page = text === null ? null : reader.add(path, text);
    const [what, digest] = page === null ? ['file', sum] : ['page', sha256(page)];
    own.push({
      sha256: digest,
      comparable: file === '' ? digest : sha256(withoutInventory(page ?? file, inventory)),
      name: `${what} ${path}`,
      lines: file === '' ? 0 : countLines(page ?? file),
      scripts: [path],
    });
  }
  return { kinds: reader.kinds(), pieces: reader.pieces(), own };
}

/** The files that people read. Every other file of a bundle can run. */
const documents =
  /(?:^|\/)(?:(?:plan|inventory)\.json|(?:README|REVIEW|RUNBOOK)\.md|RUNBOOK\.html|SHA256SUMS)$/u;

/** The text of recover.sh, triage.sh or review.sh; empty for a tool. Null: a document, or missing. */
function otherFile({ directory }: OpenBundle, path: string): string | null {
  if (documents.test(path) || !isFile(join(directory, path))) return null;
  const text = path.endsWith('.sh') ? readText(join(directory, path)) : '';
  return typeof text === 'string' ? text : '';
}

/** The digest of the inventory, which all plans of a bundle state; null if no plan can be read. */
function inventoryDigest({ directory, sums }: OpenBundle): string | null {
  const path = [...sums.keys()].find((each) => /^(?:[^/]+\/)?plan\.json$/u.test(each));
  const text =
    path !== undefined && isFile(join(directory, path)) && readText(join(directory, path));
  return /^ {2}"inventory": "([0-9a-f]{64})",$/mu.exec(String(text))?.[1] ?? null;
}

/**
 * A text with zeros for the digest of its inventory, which is the last part of the name of a recovery.
 * Only these digits are replaced, and only if no zeros are there already, so no other change looks the same.
 */
function withoutInventory(text: string, inventory: string | null): string {
  if (inventory === null) return text;
  const token = inventory.slice(0, 12);
  const zeros = '0'.repeat(12);
  if (text.includes(zeros)) return text;
  return text.replaceAll(inventory, '0'.repeat(64)).replaceAll(token, zeros);
}

/** Names under which the scripts carry several texts. The text in most scripts is the expected one. */
function checkFunctionCopies(pieces: readonly ReadPiece[]): readonly Diagnostic[] {
  const usual = new Map<string, ReadPiece>();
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

/** The digests of a file that `plan review --digests` printed. */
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

/** The file that `--known` reads. */
export function formatDigests({ digests }: ReviewResult): string {
  return digests.map(({ comparable, name }) => `${comparable}  ${name}\n`).join('');
}

/** The review for a terminal. */
export function formatReview(result: ReviewResult, known: string | null): string {
  const { directory, manifest, scripts, kinds, digests, fresh, functions, engine } = result;
  const lines = [...functions, ...engine].reduce((sum, each) => sum + each.lines, 0);
  const head = [
    `${directory}: ${scripts} scripts of ${kinds.length} kinds${describeAbsentHosts(result.absent)}`,
    `SHA256SUMS  sha256:${manifest}`,
    '            Compare this value with the one on paper.',
    '',
  ];
  const body =
    fresh === null || known === null
      ? [
          `Read these pages in this order, and ${functions.length} functions (${lines} lines) once:`,
          ...kinds.map(({ paths: [path, ...others], lines: own }, index) => {
            const more = others.length > 0 ? `, and ${others.length} of its kind` : '';
            return `  ${String(index + 1).padStart(2)}. ${path}: ${own} lines${more}`;
          }),
        ]
      : fresh.length === 0
        ? [`Nothing is new: every page, function and other file that can run is in ${known}.`]
        : [
            `New, not in ${known}: ${fresh.length} of ${digests.length} pages, functions and other files that can run`,
            ...fresh.map(freshLine),
          ];
  return `${[...head, ...body].join('\n')}\n`;
}

function freshLine({ name, lines, scripts }: NamedDigest): string {
  if (lines === 0) return `  ${name}`;
  return `  ${name}: ${lines} lines${name.startsWith('function ') ? `, in ${formatScriptList(scripts)}` : ''}`;
}

/** `9 scripts: a, b, c and 6 more`. */
export function formatScriptList(scripts: readonly string[]): string {
  const shown = scripts.slice(0, 3).join(', ');
  const more = scripts.length > 3 ? ` and ${scripts.length - 3} more` : '';
  return `${scripts.length} script${scripts.length === 1 ? '' : 's'}: ${shown}${more}`;
}
