// Looks up the functions and commands of a generated script, and finds the functions that a typical recovery runs.

import { extractFunctions } from '../emit/parts.ts';
import {
  type Functions,
  findFunctionsOnUsualPath,
  listConditionalNodes,
} from '../emit/usual-path.ts';
import type { Sections } from './sections.ts';

/** Maps the name of each function in a script to its code. */
export function indexFunctions({ main, functions }: Sections): Functions {
  const all = [...extractFunctions(main.text).functions, ...functions];
  return new Map(all.map(({ name, text }) => [name, text]));
}

/** Lists the commands in the bash function `name`, each with its `# When:` and `# Rarely:` conditions. */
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
  // Execution begins in the shared runtime. A script such as recover.sh has no runtime, and begins in its own code.
  const start = functions.get('runtime') ?? sections.main.text;
  const reached = [...findFunctionsOnUsualPath(start, functions, expected)];
  return [...new Set([start, ...reached.flatMap((name) => functions.get(name) ?? [])])];
}
