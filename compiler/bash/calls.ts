// Lists the commands in each function of a bash script.

import { type Outline, parseOutline } from './syntax.ts';

/** A simple command. Its words keep their quotes. An output redirection is the command `> TARGET`. */
interface Call {
  readonly words: readonly string[];
  /** Where it starts in the source. */
  readonly offset: number;
}

/** The calls by function name, including conditional ones. Those outside any function have the name ''. */
export type Calls = ReadonlyMap<string, readonly Call[]>;

export function readCalls(source: string): Calls {
  const calls = new Map<string, Call[]>([['', []]]);
  const visit = (node: Outline, caller: string) => {
    if (node.kind === 'function') {
      calls.set(node.name, calls.get(node.name) ?? []); // a template may define it once in each branch
    } else if (node.kind === 'command' && node.words[0] !== undefined) {
      const words = node.words.map(({ text }) => text);
      calls.get(caller)?.push({ words, offset: node.words[0].pos });
    } else if (node.kind === 'output') {
      calls.get(caller)?.push({ words: ['>', node.target.text], offset: node.start });
    }
    for (const child of node.children) visit(child, node.kind === 'function' ? node.name : caller);
  };
  for (const node of parseOutline(source)) visit(node, '');
  return calls;
}

/** Removes the quotes around a word. */
export function unquote(word: string): string {
  return word.replace(/^(['"])(.*)\1$/su, '$2');
}
