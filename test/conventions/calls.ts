// Lists the commands in each function of a bash script.

import { forEachChild, parse, type SyntaxNode, type Word } from 'unbash';

/** A simple command, each word without its outer quotes. An output redirection is the command `> TARGET`. */
interface Call {
  readonly words: readonly string[];
}

/** The calls by function name. Those outside any function have the name ''. */
export type Calls = ReadonlyMap<string, readonly Call[]>;

export function readCalls(text: string): Calls {
  const calls = new Map<string, Call[]>([['', []]]);
  const visit = (node: SyntaxNode, caller: string) => {
    if (node.type === 'Function') {
      calls.set(node.name.value, []);
    } else if (node.type === 'Command' && node.name) {
      const args = node.args.filter((arg) => arg.type === 'Word');
      calls.get(caller)?.push({ words: [node.name, ...args].map(unquote) });
    } else if (node.type === 'Redirect' && /^&?>/u.test(node.operator) && node.target) {
      calls.get(caller)?.push({ words: ['>', unquote(node.target)] });
    }
    const inner = node.type === 'Function' ? node.name.value : caller;
    forEachChild(node, (child) => visit(child, inner));
  };
  visit(parse(text), '');
  return calls;
}

function unquote({ text }: Word): string {
  return text.replace(/^(['"])(.*)\1$/su, '$2');
}
