// Puts the preflight checks and the steps of a script into words. They are read from its code, so they cannot drift.

import type { Word } from 'unbash';
import { type Change, readChangeList } from '../changes/list.ts';
import { evaluateWord, expandText, type Scope } from '../changes/scope.ts';
import type { Constants } from '../scripts/constants.ts';
import { indexFunctions, listConditionalNodes } from './paths.ts';
import { locateSections } from './sections.ts';

interface Check {
  /** Its function. */
  readonly name: string;
  /** The errors with which it stops the script. */
  readonly errors: readonly string[];
}

interface Step {
  readonly title: string;
  /** Empty if there is none. */
  readonly condition: string;
  readonly changes: readonly Change[];
}

type Functions = ReadonlyMap<string, string>;

export function walkThrough(script: string, constants: Constants) {
  const functions = indexFunctions(locateSections(script));
  return {
    checks: listChecks(functions),
    steps: listSteps('apply', functions, createScope(constants), readChangeList(script) ?? []),
  };
}

function listCommands(name: string, functions: Functions) {
  return listConditionalNodes(functions.get(name) ?? '').flatMap(({ node, conditions }) =>
    node.kind === 'command'
      ? { program: node.words[0]?.text ?? '', operands: node.words.slice(1), conditions }
      : [],
  );
}

/** The functions of `preflight` that can stop the script. */
function listChecks(functions: Functions): readonly Check[] {
  const called = new Set(listCommands('preflight', functions).map(({ program }) => program));
  return [...called]
    .map((name) =>
      name === 'die'
        ? { name: 'preflight', errors: listErrors(['preflight'], functions) }
        : { name, errors: listErrors(findNestedChecks(name, functions), functions) },
    )
    .filter(({ name, errors }) => errors.length > 0 || /^(?:require|exit_if)_/u.test(name));
}

function findNestedChecks(name: string, functions: Functions): readonly string[] {
  const reached = new Set([name]);
  for (const caller of reached) {
    for (const { program } of listCommands(caller, functions)) {
      if (program.startsWith('require_')) reached.add(program);
    }
  }
  return [...reached];
}

/** Leaves out an error that is nothing but a variable. */
function listErrors(names: readonly string[], functions: Functions): readonly string[] {
  const errors = names
    .flatMap((name) => listCommands(name, functions))
    .flatMap(({ program, operands: [, problem] }) =>
      program === 'die' ? toText(problem, createScope({})) : [],
    );
  return [...new Set(errors)].filter((error) => error.includes(' '));
}

function listSteps(
  name: string,
  functions: Functions,
  scope: Scope,
  listed: readonly Change[],
): readonly Step[] {
  return listCommands(name, functions).flatMap(
    ({ program, operands: [title, ...command], conditions }) => {
      if (program !== 'step') {
        const hasSteps = program !== name && /\bstep ['"]/u.test(functions.get(program) ?? '');
        return hasSteps ? listSteps(program, functions, scope, listed) : [];
      }
      return {
        title: toText(title, scope).replace(/^(?:\d\.\d[a-f]?,? )+/u, ''),
        condition: conditions.map(({ text }) => expandText(text, scope) ?? text).join(', and '),
        changes: listed.filter(({ step }) => command.some(({ text }) => text === step.name)),
      };
    },
  );
}

function createScope(constants: Constants): Scope {
  return { constants, parameters: [], variables: new Map(), isApply: false };
}

function toText(word: Word | undefined, scope: Scope): string {
  return (word && evaluateWord(word, scope))?.join(' ') ?? '';
}

/** Says whether a step with these changes can be undone. */
export function describeUndo(changes: readonly Change[]): string {
  if (changes.length === 0) return 'Nothing to undo';
  const conditions = changes
    .filter(({ isIrreversible }) => isIrreversible)
    .map((change) => change.conditions.map(({ text }) => text).join(', and '));
  if (conditions.length === 0) return 'Can be undone';
  return conditions.includes('')
    ? 'Cannot be undone'
    : `Cannot be undone if ${[...new Set(conditions)].join('; or if ')}`;
}
