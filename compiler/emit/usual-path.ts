// Finds the usual path of a script: the functions that it reaches without entering a branch under a `# Rarely:`
// comment.

import { listNames } from '../bash/functions.ts';
import { flatten, type Outline, parseOutline } from '../bash/syntax.ts';
import { readCondition } from './changes/collect.ts';
import type { Condition } from './changes/list.ts';
import { memoize } from './memoize.ts';

interface ConditionalNode {
  readonly node: Outline;
  readonly conditions: readonly Condition[];
}

/** The commands and words of a piece of bash, each with the conditions that comments declare for it. */
export const listConditionalNodes = memoize((code): readonly ConditionalNode[] => {
  const visit = (node: Outline, outer: readonly Condition[]): readonly ConditionalNode[] => {
    const declared = 'comments' in node ? node.comments.flatMap(readCondition) : [];
    if (declared.length === 0 && !/# (?:When|Rarely): /u.test(code.slice(node.start, node.end))) {
      return flatten([node]).map((each) => ({ node: each, conditions: outer }));
    }
    // The condition of an `if` is always evaluated, so a comment above the `if` applies only to its branches.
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

/**
 * Lists the conditions that a main section declares with `# When:`. The library is the same for every plan, and may
 * mark such a condition as rare, but this plan expects it. Restoring a backup after a total loss is an example.
 */
export function listExpectedConditions(main: string): readonly string[] {
  return main.match(/(?<=^ *# When: ).*/gmu) ?? [];
}

/** The names of the functions that some code reaches without meeting a rare condition, in the order of their first call. */
export function followUsualPath(
  start: string,
  functions: Functions,
  expected: readonly string[],
): ReadonlySet<string> {
  const isUnusual = ({ text, isRare }: Condition) => isRare && !expected.includes(text);
  const reached = new Set<string>();
  const visit = (code: string): void => {
    for (const { node, conditions } of listConditionalNodes(code)) {
      if (node.kind !== 'word' || conditions.some(isUnusual)) continue;
      for (const name of listNames(node.text)) {
        const callee = functions.get(name);
        if (callee === undefined || reached.has(name)) continue;
        reached.add(name);
        visit(callee);
      }
    }
  };
  visit(start);
  return reached;
}
