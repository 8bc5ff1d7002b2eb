// Splits an emitted script into its sections and reads its header. Works for every release.

import { earlierMarkers } from '../earlier/scripts.ts';
import { memoize, memoizeLast } from '../text/memoize.ts';
import {
  type Chapter,
  type Headings,
  joinUnderHeadings,
  parseHeadedFunctions,
  removeHeadings,
} from './headings.ts';
import { quotedValue } from './templates.ts';

/** A function, including the comment above it. */
export interface ScriptFunction extends Headings {
  readonly name: string;
  readonly text: string;
}

/** The sections of an emitted script. Each line is in exactly one of them, except for the headings of the functions. */
export interface ScriptParts {
  /** The header, the constants and the script's own code. */
  readonly main: string;
  readonly functions: readonly ScriptFunction[];
  /** The shared runtime, identical in all scripts. */
  readonly runtime: string;
}

/** The comments that begin each section. */
const markers = {
  main: new RegExp(`^# ---+ (?:main|${earlierMarkers.main})`, 'mu'),
  functions: new RegExp(`^# ---+ (?:functions|${earlierMarkers.functions})`, 'mu'),
  runtime: new RegExp(`^# ---+ (?:runtime|${earlierMarkers.runtime})`, 'mu'),
} as const;

/** The comment that begins a script's constants from the inventory. That block ends at the first empty line. */
export const valuesMarker = '# ---- values';

/** The name under which the output of `plan review --digests` lists the shared runtime. */
export const runtimeName = 'frame';

/** Removes a script's header and its constants from the inventory. The remaining code is the same on every host. */
export function removeValues(script: string): string {
  return script.slice(script.indexOf('\n\n')).replace(/^# ---- values\n(?:.+\n)*/mu, '');
}

/** Whether a script has the shared runtime, as 1-prepare.sh does, and triage.sh and recover.sh do not. */
export const isRecoveryScript = memoizeLast((text) =>
  Object.values(markers).every((marker) => marker.test(text)),
);

/** Returns the text before the shared functions, which is all that the inventory affects. */
export function getGeneratedSection(text: string): string {
  const end = text.search(markers.functions);
  return end < 0 ? text : text.slice(0, end);
}

/**
 * Splits a script into its own code, the library functions and the shared runtime. Users store digests of these parts
 * for `plan review --known`, so moving a boundary would invalidate their reviews.
 */
export function splitScript(text: string): ScriptParts {
  if (!isRecoveryScript(text)) {
    const { functions, rest } = splitUtility(text);
    return { main: rest, functions, runtime: '' };
  }
  const generated = getGeneratedSection(text);
  const { rest, ...shared } = splitSharedSections(text.slice(generated.length));
  return { main: generated + rest, ...shared };
}

/**
 * Splits a script without the shared runtime, such as triage.sh. Cached, because each of these few scripts is split
 * several times.
 */
const splitUtility = memoize(extractFunctions);

const functionsMarker = '# ---- functions\n';

/** Remembers the functions in each functions section that this process has emitted, to avoid parsing it again. */
const emittedSections = new Map<string, readonly ScriptFunction[]>();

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
  const functions = parseHeadedFunctions(text).map(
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

/** Removes comments, quoted values and words with digits, so that scripts of one kind compare equal. */
export function stripValues(text: string): string {
  return stripText(text.replace(arrayConstant, stripArray));
}

const stripArray = memoize(stripText);

function stripText(text: string): string {
  return text
    .replace(/^ *#.*\n/gmu, '')
    .replace(quotedValue, "''")
    .replaceAll("['']=", '')
    .replace(/''(?:\s+'')+/gu, "''")
    .replace(/=\(\s*''\s*\)/gu, "=('')")
    .replace(/(?<![\w./-])[A-Za-z_./-]*\d[\w./-]*/gu, '0');
}

export interface ScriptSummary {
  /** Such as `restore the snapshot on host-1`. */
  readonly title: string;
  /** The irreversible effects, if any. */
  readonly lasting: string;
  /** The numbers of the steps in pgEdge's recovery guide that the script performs, such as `2.3`. */
  readonly sections: readonly string[];
}

export function summarizeScript(script: string): ScriptSummary {
  const text = getGeneratedSection(script);
  const [, title = ''] =
    /^# \S+: (.*?)(?: \((?:guide,|phases?|steps?) [^)]*\))?$/mu.exec(text) ?? [];
  const [, lasting = ''] = /^# Cannot be undone: (.*)$/mu.exec(text) ?? [];
  // Only leading numbers count: the rest of a step's description may contain addresses and paths.
  const steps = text.match(/\bstep ['"](?:[1-8]\.[1-4][a-f]?,? )+/gu) ?? [];
  return { title, lasting, sections: steps.join().match(/\d\.\d[a-f]?/gu) ?? [] };
}
