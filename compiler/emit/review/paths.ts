// Follows the calls of an emitted script, and tells its usual path from those that `# Rarely:` comments mark.

import { flatten, type Outline, parseOutline } from '../../bash/syntax.ts';
import { readCondition } from '../changes/collect.ts';
import type { Condition } from '../changes/list.ts';
import { memoize } from '../memoize.ts';
import { extractFunctions } from '../parts.ts';
import type { Sections } from './sections.ts';

interface ConditionalNode {
  readonly node: Outline;
  readonly conditions: readonly Condition[];
}

/** The commands and words of a piece of bash, each with the conditions that comments declare for it. */
const listConditionalNodes = memoize((code): readonly ConditionalNode[] => {
  const visit = (node: Outline, outer: readonly Condition[]): readonly ConditionalNode[] => {
    const declared = 'comments' in node ? node.comments.flatMap(readCondition) : [];
    if (declared.length === 0 && !/# (?:When|Rarely): /u.test(code.slice(node.start, node.end))) {
      return flatten([node]).map((each) => ({ node: each, conditions: outer }));
    }
    // The test of an `if` runs whether or not it holds.
    const isTest = (index: number) => index === 0 && code.startsWith('if ', node.start);
    return [
      { node, conditions: outer },
      ...node.children.flatMap((child, index) =>
        visit(child, isTest(index) ? outer : [...outer, ...declared]),
      ),
    ];
  };
  return parseOutline(code)
    .flatMap((node) => visit(node, []))
    .filter(({ node }) => node.kind === 'command' || node.kind === 'word');
});

/** The code of every function of a script by its name, including those of the main section. */
export type Functions = ReadonlyMap<string, string>;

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

/** The conditions that a main section marks with `When`. The library, which knows no plan, may call them rare. */
export function listExpectedConditions({ main }: Sections): readonly string[] {
  return main.text.match(/(?<=^ *# When: ).*/gmu) ?? [];
}

/** The code of the functions that a script reaches without meeting a rare condition. */
export function findUsualFunctions(
  sections: Sections,
  expected: readonly string[] = [],
): readonly string[] {
  const isUnusual = ({ text, isRare }: Condition) => isRare && !expected.includes(text);
  const functions = indexFunctions(sections);
  // A utility such as recover.sh has no runtime to call its functions.
  const reached = new Set([functions.get('runtime') ?? sections.main.text]);
  for (const code of reached) {
    for (const { node, conditions } of listConditionalNodes(code)) {
      const callee = node.kind === 'word' ? functions.get(node.text) : undefined;
      if (callee !== undefined && !conditions.some(isUnusual)) reached.add(callee);
    }
  }
  return [...reached];
}
