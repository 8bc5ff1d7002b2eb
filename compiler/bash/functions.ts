// Finds the functions that bash source defines, and the functions that a piece of bash calls, directly or indirectly.

import { flatten, type Outline, once, parseOutline } from './syntax.ts';

/** The functions and variables that a piece of bash may use. */
export interface References {
  /**
   * The unquoted words in the code, each of which may be a call of a function. Also has the `SQL_` variables that the
   * code reads.
   */
  readonly words: ReadonlySet<string>;
  /** The names of the upper-case variables that are used. */
  readonly variables: ReadonlySet<string>;
}

export interface BashFunction extends References {
  readonly name: string;
  /** The definition, with the comment above it. */
  readonly text: string;
  /** The line of the source on which `text` starts. */
  readonly line: number;
  readonly outline: Outline;
}

/** Matches the start of a bash variable that library.ts generates from an SQL file. The line `SQL` ends its value. */
const sqlDefinition = /^IFS= read -rd '' (SQL_\w+) <<'SQL'/u;

/** Caches each parsed function by its text. Most functions are in many scripts. */
const parsed = new Map<string, BashFunction>();

/**
 * Returns the simplified syntax tree of a piece of bash. If the code is a function that has been parsed before, the
 * tree comes from a cache. Its character offsets then count from the start of the earlier file, not of `code`.
 */
export function getOutline(code: string): readonly Outline[] {
  const known = parsed.get(code);
  return known === undefined ? parseOutline(code) : [known.outline];
}

/** Parses functions that have been cut out of a script. Those that have been parsed before come from a cache. */
export function reparseFunctions(
  functions: readonly { readonly text: string }[],
): readonly BashFunction[] {
  return functions.flatMap(({ text }) => parsed.get(text) ?? parseFunctions(text));
}

/**
 * Returns the top-level functions of a bash file, in order. An `SQL_` variable counts as a function here, because it
 * too is copied only into the scripts that use it.
 */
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
    const getReferences = once(() => collectReferences([outline], code));
    const definition = {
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
    if (!parsed.has(text)) parsed.set(text, definition);
    return definition;
  });
}

/** Returns the functions and variables that a piece of bash may use. */
export function findReferences(source: string): References {
  return collectReferences(parseOutline(source), source);
}

/**
 * Returns the names to which a bash word may refer. A plain word may name a function, and any other word may contain
 * `SQL_` variables.
 */
export function listReferencedNames(word: string): readonly string[] {
  return /^\w+$/u.test(word) ? [word] : (word.match(/(?<=\$\{)SQL_\w+/gu) ?? []);
}

function collectReferences(outline: readonly Outline[], code: string): References {
  const words = new Set<string>();
  for (const node of flatten(outline)) {
    if (node.kind === 'word') for (const name of listReferencedNames(node.text)) words.add(name);
  }
  // Find variables by searching for ${NAME} and ((...)). That is enough, because our scripts never write a bare $NAME.
  const expansions = code.replace(/^\s*#.*$/gmu, '').match(/\$\{[#!]?\w+|\(\(.*\)\)/gu) ?? [];
  return {
    words,
    variables: new Set(expansions.join(' ').match(/\b[A-Z][A-Z0-9_]*\b/gu)),
  };
}

/**
 * Returns the library functions that are named in the argument `words`, and all functions that they call. The result is
 * in the library's order.
 */
export function selectReachableFunctions(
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
