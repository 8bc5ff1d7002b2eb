// Lists the changes that a script can make to a host. It follows the script's function calls, and reads these comments:
//
//   # Change: COMMAND (NOTE)         # When: CONDITION
//   # Irreversible: COMMAND (NOTE)   # Rarely: CONDITION
//
// A condition covers the statement below it, including the changes in any function that the statement calls.

import { type BashFunction, parseFunctions } from '../../bash/functions.ts';
import { type Comment, flatten, type Outline } from '../../bash/syntax.ts';
import { memoize } from '../../text/memoize.ts';
import type { Condition, DeclaredChange } from './list.ts';
import {
  type Constants,
  evaluateWord,
  expandVariablesInComment,
  type Scope,
  type Value,
} from './scope.ts';

export const declarationPattern = /^(Change|Irreversible): (.*?)(?: \(([^()]*)\))?$/u;
const conditionPattern = /^(When|Rarely): (.*)$/u;

/**
 * Matches the commands that take variable names as arguments. Such an argument must not be mistaken for a call of a
 * function with the same name.
 */
const takesVariableNames = /^(?:declare|local|mapfile|read|unset)$/u;

/**
 * Maps a name to each library function that can change a host. Such a function declares a change in a comment, or calls
 * a function that does.
 */
export type ChangingFunctions = ReadonlyMap<string, BashFunction>;

/** Returns the functions that declare a change to a host, and all of their direct and indirect callers. */
export function findFunctionsWithChanges(library: readonly BashFunction[]): ChangingFunctions {
  const changing = new Set(library.flatMap(({ name, text }) => (declaresChange(text) ? name : [])));
  const remaining = new Set(library);
  for (let known = 0; known < changing.size;) {
    known = changing.size;
    for (const each of remaining) {
      if (each.words.isDisjointFrom(changing)) continue;
      changing.add(each.name);
      remaining.delete(each);
    }
  }
  return new Map(library.filter(({ name }) => changing.has(name)).map((each) => [each.name, each]));
}

const declaresChange = memoize((text) => /^\s*# (?:Change|Irreversible): /mu.test(text));

interface Source {
  readonly main: string;
  readonly library: ChangingFunctions;
  readonly constants: Constants;
}

const indexOwnFunctions = memoize(
  (main) => new Map(parseFunctions(main).map((definition) => [definition.name, definition])),
);

type Predicate = (word: string) => boolean;

/** The function calls and conditions that lead to one statement of a script. */
interface Path {
  readonly scope: Scope;
  readonly callers: readonly string[];
  /** The function that the statement is in. */
  readonly definition: BashFunction;
  readonly step: DeclaredChange['step'];
  readonly conditions: readonly Condition[];
}

/**
 * Lists the changes that a script can make, in the order of execution. It follows all calls from the bash functions
 * `preflight` and `apply`, and reads their `# Change:` and `# Irreversible:` comments.
 */
export function collectChanges({ main, library, constants }: Source): DeclaredChange[] {
  const own = indexOwnFunctions(main);
  const isFunction = (word: string) => own.has(word) || library.has(word);
  const changes: DeclaredChange[] = [];

  function collectFromFunction(
    name: string,
    parameters: readonly Value[],
    path: Omit<Path, 'scope' | 'definition'>,
  ) {
    const definition = own.get(name) ?? library.get(name);
    if (definition === undefined || path.callers.includes(name)) return;
    collectFromSyntaxNode(definition.outline, {
      ...path,
      scope: { constants, parameters, variables: new Map(), isApply: name === 'apply' },
      callers: [...path.callers, name],
      definition,
    });
  }

  function collectFromSyntaxNode(node: Outline, outer: Path): void {
    let path = outer;
    if ((node.kind === 'function' || node.kind === 'statement') && node.comments.length > 0) {
      path = addDeclaredConditions(path, node.comments);
      changes.push(...readDeclaredChanges(node, path, isFunction));
    } else if (node.kind === 'loop') {
      const values = node.words.map((word) => evaluateWord(word, path.scope));
      const isKnown = values.every((value) => value !== undefined);
      path.scope.variables.set(node.variable, isKnown ? values.flat() : undefined);
    } else if (node.kind === 'command') {
      recordAssignments(node, path.scope);
      // Treat a function's name as a call wherever it stands in the command, because helpers such as `step` run their
      // arguments. The words after the name are the arguments of that call.
      for (const [index, { text }] of node.words.entries()) {
        if (!isFunction(text) || takesVariableNames.test(node.words[0]?.text ?? '')) continue;
        const parameters = node.words
          .slice(index + 1)
          .map((word) => evaluateWord(word, path.scope));
        collectFromFunction(text, parameters, enterStepIfCalled(path, node, isFunction));
      }
    }
    for (const child of node.children) collectFromSyntaxNode(child, path);
  }

  for (const name of ['preflight', 'apply']) {
    collectFromFunction(name, [], { callers: [], step: { name, conditions: [] }, conditions: [] });
  }
  return changes;
}

/**
 * Parses a `# When:` or `# Rarely:` comment, whose condition is either a description or a flag that has to be given.
 * Returns an empty list for any other comment.
 */
export function readCondition({ text }: Comment): readonly Condition[] {
  const [, kind, condition] = conditionPattern.exec(text) ?? [];
  if (condition === undefined) return [];
  const isRare = kind === 'Rarely';
  return /^--[a-z-]+$/u.test(condition)
    ? [{ text: `${condition} is given`, isRare, flag: condition }]
    : [{ text: condition, isRare }];
}

function addDeclaredConditions(path: Path, comments: readonly Comment[]): Path {
  const added = comments.flatMap(readCondition).map((condition) => ({
    ...condition,
    text: expandVariablesInComment(condition.text, path.scope) ?? condition.text,
  }));
  return added.length === 0 ? path : { ...path, conditions: [...path.conditions, ...added] };
}

/**
 * Starts a new step in the list of changes, if the command calls the bash function `step`. The conditions around that
 * call decide whether the step runs at all. They are stored apart from the conditions inside the step, because a dry
 * run evaluates only the conditions around the call.
 */
function enterStepIfCalled(path: Path, node: Outline, isFunction: Predicate): Path {
  if (node.kind !== 'command' || node.words[0]?.text !== 'step') return path;
  // A step is named after the last function on its command line. The first function may be a wrapper that several steps
  // share, such as start_job.
  const words = node.words.slice(2).map(({ text }) => text);
  const step = { name: words.findLast(isFunction) ?? words[0] ?? '', conditions: path.conditions };
  return { ...path, step, conditions: [] };
}

/** Returns the changes that the `# Change:` and `# Irreversible:` comments above a statement or function declare. */
function readDeclaredChanges(
  node: Extract<Outline, { comments: unknown }>,
  outer: Path,
  isFunction: Predicate,
): readonly DeclaredChange[] {
  return node.comments.flatMap(({ text, line }) => {
    const [, kind, declared, note = ''] = declarationPattern.exec(text) ?? [];
    const command =
      declared === undefined ? undefined : expandVariablesInComment(declared, outer.scope);
    if (command === undefined) return [];
    // If a `# Change:` comment is directly above a call of `step`, the change belongs to that step.
    const [path = outer] = flatten(node.children)
      .map((child) => enterStepIfCalled(outer, child, isFunction))
      .filter((inner) => inner !== outer);
    return {
      command,
      note: expandVariablesInComment(note, path.scope) ?? '',
      isIrreversible: kind === 'Irreversible',
      place: `${path.definition.name}:${line - path.definition.line + 1}`,
      step: path.step,
      conditions: path.conditions,
    };
  });
}

/**
 * Tracks the values of bash variables, so that they can be filled into `# Change:` comments. A `local` declaration
 * gives a variable a known value. Any other assignment makes the value unknown, because it may depend on a condition.
 */
function recordAssignments(
  { words, assignments }: Extract<Outline, { kind: 'command' }>,
  scope: Scope,
): void {
  for (const { name, value } of assignments) {
    const isKnown = words[0]?.text === 'local' && value.type === 'Word';
    scope.variables.set(name, isKnown ? evaluateWord(value, scope) : undefined);
  }
}
