// Finds the functions in bash source, and those that a piece of bash reaches.

import { forEachChild, parse, type SyntaxNode } from 'unbash';

/** What a piece of bash depends on. */
export interface References {
  /** Unquoted command names and arguments: a function is called, or passed on, by its bare name. */
  readonly words: ReadonlySet<string>;
  /** Upper-case variables. */
  readonly variables: ReadonlySet<string>;
}

export interface BashFunction extends References {
  readonly name: string;
  /** The definition, with the comment above it. */
  readonly text: string;
}

/** The top-level functions of a bash file, in order. */
export function parseFunctions(source: string): readonly BashFunction[] {
  const functions: BashFunction[] = [];
  const terminated = `${source}\n`;
  let previousEnd = 0;
  const visit = (node: SyntaxNode) => {
    if (node.type !== 'Function') {
      forEachChild(node, visit);
      return;
    }
    const [comment = ''] = /(?<=^|\n)(?:#.*\n)*$/u.exec(source.slice(previousEnd, node.pos)) ?? [];
    previousEnd = terminated.indexOf('\n', node.end);
    const code = source.slice(node.pos, previousEnd);
    functions.push({
      name: node.name.value,
      text: comment + code,
      ...collectReferences(node, code),
    });
  };
  visit(parse(source));
  return functions;
}

export function findReferences(source: string): References {
  return collectReferences(parse(source), source);
}

function collectReferences(root: SyntaxNode, code: string): References {
  const words = new Set<string>();
  const visit = (node: SyntaxNode) => {
    if (node.type === 'Word') words.add(node.text);
    forEachChild(node, visit);
  };
  visit(root);
  // Scripts always write ${NAME}, except in arithmetic.
  const expansions = code.replace(/^\s*#.*$/gmu, '').match(/\$\{[#!]?\w+|\(\(.*\)\)/gu) ?? [];
  return { words, variables: new Set(expansions.join(' ').match(/\b[A-Z][A-Z0-9_]*\b/gu)) };
}

/** The functions of a library that these words reach, directly or indirectly, in library order. */
export function selectFunctions(
  library: readonly BashFunction[],
  words: Iterable<string>,
): readonly BashFunction[] {
  const byName = new Map(library.map((each) => [each.name, each]));
  const reached = new Set(words);
  for (const word of reached) {
    for (const called of byName.get(word)?.words ?? []) reached.add(called);
  }
  return library.filter(({ name }) => reached.has(name));
}
