// Finds the usual path of a script: the functions that it reaches without entering a branch under a `# Rarely:`
// comment.

import { getOutline, listReferencedNames } from '../bash/functions.ts';
import type { Outline } from '../bash/syntax.ts';
import { memoize } from '../text/memoize.ts';
import { readCondition } from './changes/collect.ts';
import type { Condition } from './changes/list.ts';

interface ConditionalNode {
  readonly node: Outline;
  readonly conditions: readonly Condition[];
}

/**
 * Lists the commands and words in a piece of bash, each with the `# When:` and `# Rarely:` conditions that apply to it.
 */
export const listConditionalNodes = memoize((code): readonly ConditionalNode[] => {
  const found: ConditionalNode[] = [];
  const visit = (node: Outline, outer: readonly Condition[]): void => {
    if (node.kind === 'command' || node.kind === 'word') found.push({ node, conditions: outer });
    const declared = 'comments' in node ? node.comments.flatMap(readCondition) : [];
    const inner = declared.length === 0 ? outer : [...outer, ...declared];
    // The condition of an `if` is always evaluated, so a comment above the `if` applies only to its branches.
    const test = node.kind === 'statement' && node.isIf ? node.children[0] : undefined;
    for (const child of node.children) visit(child, child === test ? outer : inner);
  };
  for (const node of getOutline(code)) visit(node, []);
  return found;
});

/**
 * Lists the words in a piece of bash that could name a function, each with its `# When:` and `# Rarely:` conditions.
 */
const listPossibleCalls = memoize((code) =>
  listConditionalNodes(code).flatMap(({ node, conditions }) =>
    node.kind === 'word'
      ? listReferencedNames(node.text).map((name) => ({ name, conditions }))
      : [],
  ),
);

/** Maps the name of each function in a script to its code. It includes the functions from the library. */
export type Functions = ReadonlyMap<string, string>;

/**
 * Lists the conditions that are normal for this script: those in the `# When:` comments of its own code. They override
 * a `# Rarely:` comment with the same condition in a library function. For example, restoring a backup is usually rare,
 * but it is normal if the inventory says that every server is lost.
 */
export function listExpectedConditions(main: string): readonly string[] {
  return main.match(/(?<=^ *# When: ).*/gmu) ?? [];
}

/** The bash functions with which a job's script begins its work, in the order in which a recovery first runs them. */
export const entryPoints = 'preflight; make_and_show_restore_plan; apply; guard_phase\n';

/**
 * Returns the functions that the bash code in the argument `start` calls, directly or indirectly. Branches marked
 * `# Rarely:` are skipped. The functions are in the order of their first call.
 */
export function findFunctionsOnUsualPath(
  start: string,
  functions: Functions,
  expected: readonly string[],
): ReadonlySet<string> {
  const isUnusual = ({ text, isRare }: Condition) => isRare && !expected.includes(text);
  const reached = new Set<string>();
  const visit = (code: string): void => {
    for (const { name, conditions } of listPossibleCalls(code)) {
      const callee = functions.get(name);
      if (callee === undefined || reached.has(name) || conditions.some(isUnusual)) continue;
      reached.add(name);
      visit(callee);
    }
  };
  visit(start);
  return reached;
}
