// Finds the functions that bash source defines, and the functions that a piece of bash calls, directly or indirectly.

import { flatten, type Outline, once, parseOutline } from './syntax.ts';

/** What a piece of bash depends on. */
export interface References {
  /** The words that may name a function: unquoted command names and arguments. Also the `SQL_` variables it uses. */
  readonly words: ReadonlySet<string>;
  /** Upper-case variables. */
  readonly variables: ReadonlySet<string>;
}

export interface BashFunction extends References {
  readonly name: string;
  /** The definition, with the comment above it. */
  readonly text: string;
  /** Where `text` starts in the source. */
  readonly line: number;
  readonly outline: Outline;
}

/** The first line of a variable that library.ts makes of an SQL file. The text ends with the line `SQL`. */
const sqlDefinition = /^IFS= read -rd '' (SQL_\w+) <<'SQL'/u;

/** Caches the outline (the simplified syntax tree) of each function by its text. Most functions are in many scripts. */
const outlines = new Map<string, Outline>();

/**
 * Returns the simplified syntax tree of a piece of bash. For a cached function, the offsets refer to the file in which
 * that function was first parsed.
 */
export function getOutline(code: string): readonly Outline[] {
  const known = outlines.get(code);
  return known === undefined ? parseOutline(code) : [known];
}

/** The top-level functions of a bash file, in order. An `SQL_` variable is linked like a function, and counts as one. */
export function parseFunctions(source: string): readonly BashFunction[] {
  const lines = source.split('\n');
  return parseOutline(source).flatMap((outline) => {
    if (outline.kind !== 'function' && outline.kind !== 'statement') return [];
    const isFunction = outline.kind === 'function';
    const name = isFunction ? outline.name : sqlDefinition.exec(lines[outline.line - 1] ?? '')?.[1];
    if (name === undefined) return [];
    const line = outline.line - outline.comments.length;
    const end = isFunction ? outline.end : `${source}\n`.indexOf('\nSQL\n', outline.start) + 1;
    const code = source.slice(outline.start, end);
    const lastLine = outline.line + code.split('\n').length - 1;
    const text = lines.slice(line - 1, lastLine).join('\n');
    if (!outlines.has(text)) outlines.set(text, outline);
    const getReferences = once(() => collectReferences([outline], code));
    return {
      name,
      text,
      line,
      outline,
      get words() {
        return getReferences().words;
      },
      get variables() {
        return getReferences().variables;
      },
    };
  });
}

export function findReferences(source: string): References {
  return collectReferences(parseOutline(source), source);
}

/** The names of the definitions to which a word may refer: the word itself, or the `SQL_` variables in it. */
export function listNames(word: string): readonly string[] {
  return /^\w+$/u.test(word) ? [word] : (word.match(/(?<=\$\{)SQL_\w+/gu) ?? []);
}

function collectReferences(outline: readonly Outline[], code: string): References {
  const words = new Set<string>();
  for (const node of flatten(outline)) {
    if (node.kind === 'word') for (const name of listNames(node.text)) words.add(name);
  }
  // Scripts always write ${NAME}, except in arithmetic.
  const expansions = code.replace(/^\s*#.*$/gmu, '').match(/\$\{[#!]?\w+|\(\(.*\)\)/gu) ?? [];
  return {
    words,
    variables: new Set(expansions.join(' ').match(/\b[A-Z][A-Z0-9_]*\b/gu)),
  };
}

/** Returns the library functions that these words name, and all that those functions call, in library order. */
export function selectFunctions(
  library: readonly BashFunction[],
  words: Iterable<string>,
): readonly BashFunction[] {
  const byName = new Map(library.map((each) => [each.name, each]));
  const reached = new Set(words);
  for (const word of reached) {
    for (const called of byName.get(word)?.words ?? []) if (byName.has(called)) reached.add(called);
  }
  return library.filter(({ name }) => reached.has(name));
}
