// A large cluster has thousands of scripts but only a few dozen shapes, so each shape is linted once.

import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { getGeneratedSection } from '../emit/parts.ts';

export interface ScriptText {
  readonly path: string;
  readonly text: string;
}

/** Reads the scripts one at a time and keeps the first of each shape. */
export function readDistinctScripts(
  directory: string,
  paths: readonly string[],
): readonly ScriptText[] {
  const sharedCodeByShape = new Map<string, string[]>();
  return paths.flatMap((path) => {
    const text = readFileSync(join(directory, path), 'utf8');
    const generated = getGeneratedSection(text);
    const shape = getShape(generated);
    const sharedCode = text.slice(generated.length);
    const known = sharedCodeByShape.get(shape) ?? [];
    if (known.includes(sharedCode)) return [];
    sharedCodeByShape.set(shape, [...known, sharedCode]);
    return [{ path, text }];
  });
}

/** An escape, a comment, a quoted string or a bare word. */
const token = /\\.|(?<!\S)#.*|'[^']*'|"(?:[^"\\]|\\.)*"|[\w./$-]+/gu;

/**
 * Blanks ordinary ids, addresses and paths. Characters that mean something to bash or ShellCheck
 * are kept, so a script with an unusual value is linted separately.
 */
function getShape(text: string): string {
  return text.replace(token, (word) => {
    if (word.startsWith('#')) return /^#(?:!| *shellcheck)/u.test(word) ? word : '#';
    if (word.startsWith("'")) return word.replace(/[\w .,:/@=-]+/gu, 'x');
    if (!word.startsWith('"')) return /^[\w./-]*\d[\w./-]*$/u.test(word) ? '0' : word;
    return word.includes('$(') ? word : word.replace(/(\$\{[^}]*\}|\$\w+)|[\w .,:/@=-]+/gu, '$1x');
  });
}

/** Checks for unused, unassigned and unreachable code, which need the whole script. */
const wholeScriptChecks = 'SC2034,SC2153,SC2154,SC2164,SC2317,SC2329';

/** Drops the shared functions. They are the same in every bundle, and the test suite lints them. */
export function keepGeneratedSection({ path, text }: ScriptText): ScriptText {
  const generated = getGeneratedSection(text);
  if (generated === text) return { path, text };
  // The directive replaces an empty comment, which preserves line numbers.
  return { path, text: generated.replace(/^#$/mu, `# shellcheck disable=${wholeScriptChecks}`) };
}
