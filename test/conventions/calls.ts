// Bash text -> the commands of each of its functions, by the tree of unbash.

import { type Command, forEachChild, parse, type SyntaxNode, type Word } from 'unbash';

/** A simple command, or a file that a redirection writes. Each word is as written, without outer quotes. */
export interface Call {
  readonly line: number;
  readonly name: string;
  readonly args: readonly string[];
  readonly writes: readonly string[];
}

/** The calls of each function; those outside of all functions have the name ''. */
export function readCalls(text: string): ReadonlyMap<string, readonly Call[]> {
  const calls = new Map<string, Call[]>([['', []]]);
  const visit = (node: SyntaxNode, within: string) => {
    let inside = within;
    if (node.type === 'Function') {
      inside = node.name.value;
      calls.set(inside, []);
    } else if (node.type === 'Command') {
      const line = text.slice(0, node.pos).split('\n').length;
      calls.get(within)?.push({ line, ...wordsIn(node) });
    } else if (node.type === 'Redirect' && /^&?>/u.test(node.operator)) {
      const target = node.target === undefined ? '' : bare(node.target);
      const line = text.slice(0, node.pos).split('\n').length;
      calls.get(within)?.push({ line, name: '', args: [], writes: [target] });
    }
    forEachChild(node, (child) => visit(child, inside));
  };
  visit(parse(text), '');
  return calls;
}

function wordsIn({ name, args }: Command): Pick<Call, 'name' | 'args' | 'writes'> {
  const words = args.flatMap((each) => (each.type === 'Word' ? [bare(each)] : []));
  return { name: name === undefined ? '' : bare(name), args: words, writes: [] };
}

function bare({ text }: Word): string {
  return text.replace(/^(['"])(.*)\1$/su, '$2');
}
