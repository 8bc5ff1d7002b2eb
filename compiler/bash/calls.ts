// Lists the commands in each function of a bash script.

import { type Outline, parseOutline } from './syntax.ts';

/** One command in a script. Its words keep their quotes. An output redirection is listed as the command `> TARGET`. */
interface Call {
  readonly words: readonly string[];
  /** The position in the source at which the command starts. */
  readonly offset: number;
}

/**
 * Maps each function's name to its commands, including conditional commands. Commands outside any function are listed
 * under the empty name.
 */
export type Calls = ReadonlyMap<string, readonly Call[]>;

/** Parses a bash script, and returns the commands that each of its functions contains. */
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
