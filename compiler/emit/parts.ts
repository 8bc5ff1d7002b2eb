// Splits a generated script into its sections, and reads its header. Scripts of every release are supported.

import { earlierMarkers } from '../earlier/scripts.ts';
import { memoize, memoizeLast } from '../text/memoize.ts';
import {
  type Chapter,
  type Headings,
  joinUnderHeadings,
  parseFunctionsWithHeadings,
  removeHeadings,
} from './headings.ts';
import { quotedValue } from './templates.ts';

/** A function, including the comment above it. */
export interface ScriptFunction extends Headings {
  readonly name: string;
  readonly text: string;
}

/**
 * The sections of a generated script. Every line belongs to exactly one section, except for the headings above the
 * functions.
 */
export interface ScriptParts {
  /** The header, the constants and the script's own code. */
  readonly main: string;
  readonly functions: readonly ScriptFunction[];
  /** The shared runtime: the code at the end of a script that runs its checks and steps. */
  readonly runtime: string;
}

/** The comments that begin each section. */
const markers = {
  main: new RegExp(`^# ---+ (?:main|${earlierMarkers.main})`, 'mu'),
  functions: new RegExp(`^# ---+ (?:functions|${earlierMarkers.functions})`, 'mu'),
  runtime: new RegExp(`^# ---+ (?:runtime|${earlierMarkers.runtime})`, 'mu'),
} as const;

/** The comment above a script's block of constants from the inventory. The block ends at the first empty line. */
export const valuesMarker = '# ---- values';

/** The name under which the output of `plan review --digests` lists the shared runtime. */
export const runtimeName = 'frame';

/** Returns the code of a script that is the same on every host, without the header's comments and the block of constants. */
export function removeHeaderAndConstants(script: string): string {
  const end = script.indexOf('\n\n');
  const opening = script.slice(0, end).replace(/^#.*\n?/gmu, '');
  return opening + script.slice(end).replace(/^# ---- values\n(?:.+\n)*/mu, '');
}

/**
 * Whether a script ends with the shared runtime, which runs its checks and steps. 1-prepare.sh does, but triage.sh and
 * recover.sh do not.
 */
export const isRecoveryScript = memoizeLast((text) =>
  Object.values(markers).every((marker) => marker.test(text)),
);

/** Returns the part of a script before the shared functions. The inventory affects only this part. */
export function getTextBeforeSharedFunctions(text: string): string {
  const end = text.search(markers.functions);
  return end < 0 ? text : text.slice(0, end);
}

/**
 * Splits a script into its own code, the library functions and the shared runtime. Users store digests of these three
 * parts for `plan review --known`. Changing where the parts begin would therefore invalidate their reviews.
 */
export function splitScript(text: string): ScriptParts {
  if (!isRecoveryScript(text)) {
    const { functions, rest } = splitStandaloneScript(text);
    return { main: rest, functions, runtime: '' };
  }
  const generated = getTextBeforeSharedFunctions(text);
  const { rest, ...shared } = splitSharedSections(text.slice(generated.length));
  return { main: generated + rest, ...shared };
}

/**
 * Separates the functions from the other lines of a script such as triage.sh. The result is cached, because each such
 * script is split several times.
 */
const splitStandaloneScript = memoize(extractFunctions);

const functionsMarker = '# ---- functions\n';

/**
 * Caches the list of functions in each script that this run has generated, so that they need not be parsed again. The
 * key is the text of the script's section `# ---- functions`.
 */
const emittedSections = new Map<string, readonly ScriptFunction[]>();

/**
 * Joins a script's library functions into one text with headings. The list of functions is cached under that text, so
 * that splitScript can look the list up instead of parsing the text.
 */
export function joinFunctions(chapters: readonly Chapter<ScriptFunction>[]): string {
  const text = joinUnderHeadings(chapters);
  const functions = chapters.flatMap((chapter) => chapter.functions);
  emittedSections.set(`${functionsMarker}\n${text}\n\n`, functions);
  return text;
}

const splitSharedSections = memoize((text) => {
  const end = text.search(markers.runtime);
  const [section, runtime] = [text.slice(0, end), text.slice(end)];
  const functions = emittedSections.get(section);
  return functions === undefined
    ? { ...extractFunctions(section), runtime }
    : { functions, rest: functionsMarker, runtime };
});

/** Separates the top-level functions from the remaining lines. */
export function extractFunctions(text: string) {
  const functions = parseFunctionsWithHeadings(text).map(
    ({ definition: { name, text }, ...headings }): ScriptFunction => ({ name, text, ...headings }),
  );
  return { functions, rest: removeFunctions(text, functions) };
}

/** Removes the given functions from a text, together with the headings and the empty lines. */
export function removeFunctions(
  text: string,
  functions: readonly { readonly text: string }[],
): string {
  const rest = functions.reduce((remaining, each) => remaining.replace(each.text, ''), text);
  return removeHeadings(rest).replace(/\n{2,}/gu, '\n');
}

/** Matches a multi-line array constant. Such arrays list every host, and recur in most scripts of a bundle. */
export const arrayConstant = /^(?:readonly|declare) -[aA] \w+=\(\n(?: .*\n)*\)$/gmu;

/**
 * Removes comments, quoted values and words with digits from a script. The copies of a script for different hosts then
 * compare equal.
 */
export function stripValues(text: string): string {
  return stripValuesFromText(text.replace(arrayConstant, stripValuesFromArray));
}

const stripValuesFromArray = memoize(stripValuesFromText);

/** Does the work of stripValues, for a script's text or for a single array constant. */
function stripValuesFromText(text: string): string {
  return text
    .replace(/^ *#.*\n/gmu, '')
    .replace(quotedValue, "''")
    .replaceAll("['']=", '')
    .replace(/''(?:\s+'')+/gu, "''")
    .replace(/=\(\s*''\s*\)/gu, "=('')")
    .replace(/(?<![\w./-])[A-Za-z_./-]*\d[\w./-]*/gu, '0');
}

interface ScriptSummary {
  /** The script's title, such as `restore the snapshot on host-1`. */
  readonly title: string;
  /** The numbers of the steps in pgEdge's recovery guide that the script performs, such as `2.3`. */
  readonly sections: readonly string[];
}

/** Reads a script's title, and the steps of pgEdge's recovery guide that it performs. */
export function summarizeScript(script: string): ScriptSummary {
  const text = getTextBeforeSharedFunctions(script);
  const [, title = ''] =
    /^# \S+: (.*?)(?: \((?:guide,|phases?|steps?) [^)]*\))?$/mu.exec(text) ?? [];
  // Take only the numbers at the start of a step's title, because the rest may contain addresses and paths with digits.
  const steps = text.match(/\bstep ['"](?:[1-8]\.[1-4][a-f]?,? )+/gu) ?? [];
  return { title, sections: steps.join().match(/\d\.\d[a-f]?/gu) ?? [] };
}
