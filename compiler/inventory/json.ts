// Parses JSON with comments and trailing commas, keeping the position of every value.

import {
  createScanner,
  type Node,
  type ParseError,
  parseTree,
  printParseErrorCode,
} from 'jsonc-parser';
import {
  createDiagnostic,
  type Diagnostic,
  type Position,
  type Span,
} from '../diagnostics/diagnostic.ts';
import {
  describeCharacter,
  findUnusualCharacter,
  toAsciiLookalike,
  truncate,
} from '../text/characters.ts';

/** Keys and indices from the root of the text to a value. */
export type Path = readonly (string | number)[];

/** Returns where a value is in the text. For a missing value, returns where the nearest enclosing value starts. */
export type Locate = (path: Path) => Span;

/** A parsed JSON file. If the text could not be parsed, `broken` is true, and `value` must not be used. */
export interface JsonDocument {
  readonly broken: boolean;
  readonly value: unknown;
  readonly diagnostics: readonly Diagnostic[];
  readonly locate: Locate;
  /** Returns the span of a property's key. */
  readonly locateKey: Locate;
}

interface Range {
  readonly offset: number;
  readonly length: number;
}

/** The source ranges of a value, its key and its children. */
interface SourceNode {
  readonly value: Range;
  readonly key: Range;
  readonly inside: ReadonlyMap<string | number, SourceNode>;
}

const maxDepth = 32;
/** The maximum number of JSON tokens to read. Even an inventory of a thousand hosts has fewer than 100,000. */
const maxTokens = 400_000;
export const initHint =
  '"plan init" writes an inventory; "plan init --example" writes one to edit.';
/** The maximum number of errors to collect. Without a limit, garbage input could produce millions. */
export const maxProblems = 10_000;

// jsonc-parser's token types. They are repeated here because its const enum does not exist at run time.
const openBrace = 1;
const closeBrace = 2;
const openBracket = 3;
const closeBracket = 4;
const end = 17;

/**
 * Parses one JSON value. Duplicate keys are reported but do not stop validation. `file` is used
 * only in diagnostics.
 */
export function readJson(text: string, file: string): JsonDocument {
  const position = createPositionLookup(text);
  const span = ({ offset, length }: Range): Span => ({
    ...position(offset),
    end: position(offset + length),
  });
  const { tokens, overflow } = countTokens(text);
  if (overflow !== null) {
    const at = [file, span(overflow)] as const;
    const remedy = 'Check that this file is the inventory.';
    const problem =
      tokens > maxTokens
        ? createDiagnostic('BUN019', at, {
            what: `more than ${maxTokens} values, keys, brackets and commas up to here`,
            why: 'An inventory of a thousand hosts has fewer than 100000.',
            remedy,
          })
        : createDiagnostic('INV014', at, {
            what: `more than ${maxDepth} brackets are open here`,
            why: 'An inventory has only a few levels.',
            remedy,
          });
    return createUnparsableDocument([problem]);
  }
  if (tokens === 0) {
    const what = text.trim() === '' ? 'the file is empty' : 'the file has only comments';
    return createUnparsableDocument([
      createDiagnostic('INV001', file, {
        what,
        why: 'There is nothing to check.',
        remedy: initHint,
      }),
    ]);
  }

  const errors: ParseError[] = [];
  const tree = parseTree(text, errors, { allowTrailingComma: true });
  const syntax = keepFirstErrorPerLine(errors.slice(0, maxProblems), position).map((error) => {
    const { words, remedy, part } = describeSyntaxError(error, text);
    return createDiagnostic('INV001', [file, span(part)], {
      what: `not JSON: ${words}`,
      why: 'Nothing else can be checked until the file is valid JSON.',
      remedy,
    });
  });
  if (tree === undefined || syntax.length > 0) return createUnparsableDocument(syntax);

  const repeated: Diagnostic[] = [];
  const { value, place } = buildValueWithPositions(tree, tree, (key, again, first) => {
    if (repeated.length >= maxProblems) return;
    const at = position(first.offset);
    repeated.push(
      createDiagnostic('INV003', [file, span(again)], {
        what: `duplicate key "${truncate(key, 60)}", first at ${at.line}:${at.column}`,
        why: 'JSON readers disagree on which of the two to use.',
        remedy: 'Remove one of the two.',
      }),
    );
  });
  return {
    broken: false,
    value,
    diagnostics: repeated,
    locate: (path) => span(findRangeAtPath(place, path, 'value')),
    locateKey: (path) => span(findRangeAtPath(place, path, 'key')),
  };
}

function createUnparsableDocument(diagnostics: readonly Diagnostic[]): JsonDocument {
  const nowhere: Locate = () => ({ line: 1, column: 1, end: { line: 1, column: 1 } });
  return { broken: true, value: null, diagnostics, locate: nowhere, locateKey: nowhere };
}

/** Counts the JSON tokens. Stops early if the text is too long, or too deeply nested for a recursive parser. */
function countTokens(text: string): { readonly tokens: number; readonly overflow: Range | null } {
  const scanner = createScanner(text, true);
  let [depth, tokens] = [0, 0];
  for (let token: number = scanner.scan(); token !== end; token = scanner.scan()) {
    if (token === openBrace || token === openBracket) depth += 1;
    if (token === closeBrace || token === closeBracket) depth -= 1;
    tokens += 1;
    if (depth > maxDepth || tokens > maxTokens) {
      const part = { offset: scanner.getTokenOffset(), length: scanner.getTokenLength() };
      return { tokens, overflow: part };
    }
  }
  return { tokens, overflow: null };
}

/** Keeps only the first error on each line, because the later ones usually follow from it. */
function keepFirstErrorPerLine(
  errors: readonly ParseError[],
  position: (offset: number) => Position,
): readonly ParseError[] {
  const lines = new Set<number>();
  return errors.filter(({ offset }) => {
    const { line } = position(offset);
    const isFirst = !lines.has(line);
    lines.add(line);
    return isFirst;
  });
}

/** Describes a parse error, pointing at an invisible or lookalike character if there is one. */
function describeSyntaxError(
  { error, offset, length }: ParseError,
  text: string,
): { readonly words: string; readonly remedy: string; readonly part: Range } {
  const token = text.slice(offset, offset + Math.min(length, 200));
  const code = printParseErrorCode(error);
  if (token.startsWith('```')) {
    return {
      words: 'a Markdown code fence',
      remedy: 'Remove this line.',
      part: { offset, length },
    };
  }
  if (code === 'InvalidCharacter') {
    const at = token.search(/\p{Cc}/u);
    return {
      words: `${at < 0 ? 'a control character' : describeCharacter(token.charAt(at))} in a string`,
      remedy: 'Remove it, or write it as an escape: \\t for a tab, \\n for a line feed.',
      part: { offset: offset + Math.max(0, at), length: 1 },
    };
  }
  // Do not look for unusual characters inside a string, where they are valid.
  const strange = token.startsWith('"') ? null : findUnusualCharacter(token);
  if (strange === null) {
    return {
      words: syntaxMessages[code] ?? 'syntax error',
      remedy: 'Fix the syntax at or just before this position.',
      part: { offset, length: Math.max(1, length) },
    };
  }
  const plain = toAsciiLookalike(strange);
  const part = { offset: offset + token.indexOf(strange), length: strange.length };
  const words = describeCharacter(strange);
  return {
    words: `${words} outside of a string`,
    remedy: plain === null ? 'Remove it.' : `Write ${asciiNames[plain] ?? plain} instead.`,
    part,
  };
}

const asciiNames: Readonly<Record<string, string>> = {
  '"': 'a straight double quote (")',
  "'": 'a straight double quote (")',
  ' ': 'an ordinary space',
  '-': 'an ordinary hyphen (-)',
};

const syntaxMessages: Readonly<Record<string, string>> = {
  InvalidSymbol: 'unknown word or character',
  InvalidNumberFormat: 'malformed number',
  PropertyNameExpected: 'a key in double quotes is expected',
  ValueExpected: 'a value is expected',
  ColonExpected: 'a colon is expected',
  CommaExpected: 'a comma or the closing bracket is expected',
  CloseBraceExpected: 'a closing brace is missing',
  CloseBracketExpected: 'a closing bracket is missing',
  EndOfFileExpected: 'there is text after the end of the value',
  UnexpectedEndOfComment: 'unterminated comment',
  UnexpectedEndOfString: 'unterminated string',
  UnexpectedEndOfNumber: 'a number without digits',
  InvalidUnicode: 'a malformed \\u escape in a string',
  InvalidEscapeCharacter: 'an unknown escape in a string',
};

/** Converts a syntax tree to its JSON value, and records where each key and value is in the text. */
function buildValueWithPositions(
  node: Node,
  key: Range,
  onRepeated: (key: string, again: Range, first: Range) => void,
): { readonly value: unknown; readonly place: SourceNode } {
  const inside = new Map<string | number, SourceNode>();
  const place = { value: copyRange(node), key: copyRange(key), inside };
  if (node.type === 'array') {
    const values = (node.children ?? []).map((child, i) => {
      const walked = buildValueWithPositions(child, child, onRepeated);
      inside.set(i, walked.place);
      return walked.value;
    });
    return { value: values, place };
  }
  if (node.type !== 'object') return { value: node.value, place };
  const value = {};
  for (const { children } of node.children ?? []) {
    const [name, content] = children ?? [];
    if (name === undefined || content === undefined) continue;
    const text = String(name.value);
    const first = inside.get(text);
    if (first !== undefined) onRepeated(text, name, first.key);
    const member = buildValueWithPositions(content, name, onRepeated);
    inside.set(text, member.place);
    // defineProperty is used because assigning to the key __proto__ would change the object's prototype.
    Object.defineProperty(value, text, {
      value: member.value,
      enumerable: true,
      configurable: true,
      writable: true,
    });
  }
  return { value, place };
}

// Copies only the offset and length of a syntax tree node. A node refers to its parent, so keeping the node itself
// would keep the whole tree in memory.
function copyRange({ offset, length }: Range): Range {
  return { offset, length };
}

function findRangeAtPath(root: SourceNode, path: Path, part: 'value' | 'key'): Range {
  let place = root;
  for (const step of path) {
    const next = place.inside.get(step);
    if (next === undefined) return { offset: place[part].offset, length: 1 };
    place = next;
  }
  return place[part];
}

/** Returns a function that converts an offset in the text to a line and a column, by binary search. */
function createPositionLookup(text: string): (offset: number) => Position {
  const starts = [0];
  for (const { index } of text.matchAll(/\r\n|\r|\n/gu)) {
    starts.push(index + (text.startsWith('\r\n', index) ? 2 : 1));
  }
  return (offset) => {
    let [low, high] = [0, starts.length - 1];
    while (low < high) {
      const middle = Math.ceil((low + high) / 2);
      if ((starts[middle] ?? 0) <= offset) low = middle;
      else high = middle - 1;
    }
    return { line: low + 1, column: offset - (starts[low] ?? 0) + 1 };
  };
}
