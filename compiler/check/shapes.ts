// Reduces scripts to their shape, which is their text without ordinary IDs, addresses and paths. A large cluster has
// thousands of scripts but only a few dozen shapes, so only one script of each shape is linted.

import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { arrayConstant, getTextBeforeSharedFunctions } from '../emit/parts.ts';
import { memoize } from '../text/memoize.ts';

export interface ScriptText {
  readonly path: string;
  readonly text: string;
}

/** Reads the scripts one at a time. If several differ only in IDs, addresses and paths, only the first is returned. */
export function readDistinctScripts(
  directory: string,
  paths: readonly string[],
): readonly ScriptText[] {
  const sharedCodeByShape = new Map<string, Buffer[]>();
  return paths.flatMap((path) => {
    // Most of each script consists of shared functions. Those are compared as bytes, which saves decoding them.
    const bytes = readFileSync(join(directory, path));
    const marker = bytes.indexOf('# ---- functions');
    const end = marker < 0 ? bytes.length : marker;
    const generated = bytes.toString('utf8', 0, end);
    const shape = maskOrdinaryValues(generated.replace(arrayConstant, maskArrayValues));
    const sharedCode = bytes.subarray(end);
    const known = sharedCodeByShape.get(shape) ?? [];
    if (known.some((code) => code.equals(sharedCode))) return [];
    sharedCodeByShape.set(shape, [...known, sharedCode]);
    return [{ path, text: bytes.toString() }];
  });
}

/** Matches one token of bash: an escape, a comment, a quoted string or a bare word. */
const token = /\\.|(?<!\S)#.*|'[^']*'|"(?:[^"\\]|\\.)*"|[\w./$-]+/gu;

/**
 * Replaces ordinary IDs, addresses and paths with placeholders, so that similar scripts compare equal. Characters that
 * are special to bash or ShellCheck are kept, so a script with an unusual value is linted separately.
 */
function maskOrdinaryValues(text: string): string {
  return text.replace(token, (word) => {
    if (word.startsWith('#')) return /^#(?:!| *shellcheck)/u.test(word) ? word : '#';
    if (word.startsWith("'")) return word.replace(/[\w .,:/@=-]+/gu, 'x');
    if (!word.startsWith('"')) return /^[\w./-]*\d[\w./-]*$/u.test(word) ? '0' : word;
    return word.includes('$(') ? word : word.replace(/(\$\{[^}]*\}|\$\w+)|[\w .,:/@=-]+/gu, '$1x');
  });
}

/**
 * Replaces the IDs, addresses and paths in a bash array with placeholders, and drops repeated lines. The length of an
 * array does not affect what ShellCheck finds.
 */
const maskArrayValues = memoize((array) =>
  [...new Set(maskOrdinaryValues(array).split('\n'))].join('\n'),
);

/**
 * The ShellCheck rules for unused, unassigned and unreachable code. They are turned off for a script whose shared
 * functions have been removed, because they would raise false alarms.
 */
const wholeScriptChecks = 'SC2034,SC2153,SC2154,SC2164,SC2317,SC2329';

/**
 * Removes the shared functions from a script before it is linted. Those functions are the same in every bundle, and the
 * test suite already lints them.
 */
export function dropSharedFunctions({ path, text }: ScriptText): ScriptText {
  const generated = getTextBeforeSharedFunctions(text);
  if (generated === text) return { path, text };
  // Both replacements preserve line numbers, so that ShellCheck's findings point to the right lines of the real script.
  // The directive takes the place of the first line, because it covers the whole file only before the first command.
  return {
    path,
    text: generated
      .replace(arrayConstant, blankSimilarLines)
      .replace(/^#!.*/u, `# shellcheck shell=bash disable=${wholeScriptChecks}`),
  };
}

/** Empties each line of a bash array that differs from the previous line only in IDs, addresses and paths. */
function blankSimilarLines(array: string): string {
  const lines = array.split('\n');
  const shapes = lines.map(maskOrdinaryValues);
  return lines.map((line, index) => (shapes[index] === shapes[index - 1] ? '' : line)).join('\n');
}
