// Parses bash into an outline: a simplified syntax tree that the compiler and the tests analyze. No other file parses
// bash.

import {
  type Assignment,
  forEachChild,
  parse,
  type Redirect,
  type SyntaxNode,
  type Word,
} from 'unbash';
import { memoizeLast } from '../text/memoize.ts';

export interface Comment {
  /** The comment's text, without the leading `# `. */
  readonly text: string;
  readonly line: number;
}

interface Span {
  readonly start: number;
  readonly end: number;
  readonly children: readonly Outline[];
}

/** A function definition or a statement, with the comment lines directly above it. */
interface Commented extends Span {
  readonly comments: readonly Comment[];
  readonly line: number;
}

export type Outline =
  | (Commented & { readonly kind: 'function'; readonly name: string })
  | (Commented & { readonly kind: 'statement'; readonly isIf: boolean })
  | (Span & { readonly kind: 'loop'; readonly variable: string; readonly words: readonly Word[] })
  | (Span & {
      readonly kind: 'command';
      /** The command's name and arguments. Empty if the command only assigns variables. */
      readonly words: readonly Word[];
      readonly assignments: readonly Assignment[];
    })
  | (Span & { readonly kind: 'output'; readonly operator: string; readonly target: Word })
  | (Span & { readonly kind: 'word'; readonly text: string });

/**
 * Parses bash into a simplified syntax tree. The latest result is cached, because the same source is usually analyzed
 * several times in a row.
 */
export const parseOutline = memoizeLast((source): readonly Outline[] => {
  const lines = source.split('\n');
  const getPosition = createPositionFinder(lines);

  const getComments = (offset: number) => {
    const { line, column } = getPosition(offset);
    const comments: Comment[] = [];
    const beginsLine = lines[line - 1]?.slice(0, column).trim() === '';
    for (let above = line - 1; beginsLine && /^\s*#/u.test(lines[above - 1] ?? ''); above--) {
      comments.unshift({ text: lines[above - 1]?.replace(/^\s*# ?/u, '') ?? '', line: above });
    }
    return { comments, line };
  };

  const convertChildren = (node: SyntaxNode, children: Outline[] = []) => {
    forEachChild(node, (child) => convert(child, children));
    return children;
  };

  /**
   * Converts a node of the parser's tree, and adds the result to `siblings`. If the simplified tree does not need this
   * kind of node, only the node's children are added.
   */
  const convert = (node: SyntaxNode, siblings: Outline[]): void => {
    const { pos: start, end } = node;
    if (node.type === 'Function') {
      // The children are converted on demand, because splitting a script into functions does not need their bodies.
      const getChildren = once(() => convertChildren(node));
      siblings.push({
        kind: 'function',
        name: node.name.value,
        start,
        end,
        ...getComments(start),
        get children() {
          return getChildren();
        },
      });
    } else if (node.type === 'Statement' && node.command.type !== 'Function') {
      const { comments, line } = getComments(start);
      const isIf = source.startsWith('if ', start);
      const children = convertChildren(node);
      siblings.push({ kind: 'statement', start, end, children, comments, line, isIf });
    } else if (node.type === 'For') {
      const [variable, words] = [node.name.value, node.wordlist ?? []];
      siblings.push({ kind: 'loop', start, end, children: convertChildren(node), variable, words });
    } else if (node.type === 'Command') {
      const parts = [...node.prefix, ...(node.name ? [node.name] : []), ...node.args];
      const words = parts.filter((part) => part.type === 'Word');
      const assignments = parts.filter((part) => part.type === 'Assignment');
      const children = convertChildren(node);
      siblings.push({ kind: 'command', start, end, children, words, assignments });
    } else if (node.type === 'Redirect' && isOutputRedirection(node)) {
      const children = convertChildren(node);
      const { operator, target } = node;
      siblings.push({ kind: 'output', start, end, children, operator, target });
    } else if (node.type === 'Word') {
      siblings.push({ kind: 'word', start, end, children: convertChildren(node), text: node.text });
    } else {
      convertChildren(node, siblings);
    }
  };
  return convertChildren(parse(source));
});

/** Wraps `compute` so that it runs only on the first call. Later calls return the same value. */
export function once<Value extends object>(compute: () => Value): () => Value {
  let value: Value | undefined;
  return () => {
    value ??= compute();
    return value;
  };
}

function isOutputRedirection(redirect: Redirect): redirect is Redirect & { readonly target: Word } {
  return redirect.operator.includes('>') && redirect.target !== undefined;
}

/** Returns a function that finds the line (from 1) and the column (from 0) of an offset. */
function createPositionFinder(lines: readonly string[]) {
  const starts = [0];
  for (const line of lines) starts.push((starts.at(-1) ?? 0) + line.length + 1);
  return (offset: number) => {
    let [low, high] = [0, lines.length];
    while (high - low > 1) {
      const middle = (low + high) >> 1;
      if ((starts[middle] ?? 0) <= offset) low = middle;
      else high = middle;
    }
    return { line: low + 1, column: offset - (starts[low] ?? 0) };
  };
}

/** Returns all nodes of a syntax tree as a flat list, in source order. */
export function flatten(nodes: readonly Outline[], all: Outline[] = []): readonly Outline[] {
  for (const node of nodes) {
    all.push(node);
    flatten(node.children, all);
  }
  return all;
}
