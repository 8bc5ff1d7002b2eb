// Looks up the functions and commands of an emitted script, and those that it runs outside its `# Rarely:` branches.

import { extractFunctions } from '../emit/parts.ts';
import { type Functions, followUsualPath, listConditionalNodes } from '../emit/usual-path.ts';
import type { Sections } from './sections.ts';

export function indexFunctions({ main, functions }: Sections): Functions {
  const all = [...extractFunctions(main.text).functions, ...functions];
  return new Map(all.map(({ name, text }) => [name, text]));
}

export function listCommands(name: string, functions: Functions) {
  return listConditionalNodes(functions.get(name) ?? '').flatMap(({ node, conditions }) =>
    node.kind === 'command'
      ? { program: node.words[0]?.text ?? '', operands: node.words.slice(1), conditions }
      : [],
  );
}

/** Returns the code of the functions that a script calls outside its `# Rarely:` branches. */
export function findUsualFunctions(
  sections: Sections,
  expected: readonly string[] = [],
): readonly string[] {
  const functions = indexFunctions(sections);
  // Execution begins in the shared runtime or, in a script without one such as recover.sh, in the script's own code.
  const start = functions.get('runtime') ?? sections.main.text;
  const reached = [...followUsualPath(start, functions, expected)];
  return [...new Set([start, ...reached.flatMap((name) => functions.get(name) ?? [])])];
}
