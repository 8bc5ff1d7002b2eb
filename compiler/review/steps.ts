// Describes the steps of a script for the review. The titles are read from the script's calls of `step`, so they always
// match the code.

import type { Word } from 'unbash';
import { type Change, readChangeList } from '../emit/changes/list.ts';
import {
  type Constants,
  evaluateWord,
  expandVariablesInComment,
  type Scope,
} from '../emit/changes/scope.ts';
import type { Functions } from '../emit/usual-path.ts';
import { indexFunctions, listCommands } from './paths.ts';
import { locateSections } from './sections.ts';

interface Step {
  readonly title: string;
  /** The condition under which the step runs. Empty if it always runs. */
  readonly condition: string;
  readonly isRare: boolean;
  readonly changes: readonly Change[];
}

export function listSteps(text: string, constants: Constants): readonly Step[] {
  const functions = indexFunctions(locateSections(text));
  const scope = { constants, parameters: [], variables: new Map(), isApply: false };
  return listStepsInFunction('apply', functions, scope, readChangeList(text) ?? []);
}

/** Lists the steps that the bash function `name` runs, including those in the functions that it calls. */
function listStepsInFunction(
  name: string,
  functions: Functions,
  scope: Scope,
  listed: readonly Change[],
): readonly Step[] {
  return listCommands(name, functions).flatMap(
    ({ program, operands: [title, ...command], conditions }) => {
      if (program !== 'step') {
        const hasSteps = program !== name && /\bstep ['"]/u.test(functions.get(program) ?? '');
        return hasSteps ? listStepsInFunction(program, functions, scope, listed) : [];
      }
      return {
        title: formatStepTitle(title, scope).replace(/^(?:\d\.\d[a-f]?,? )+/u, ''),
        condition: conditions
          .map(({ text }) => expandVariablesInComment(text, scope) ?? text)
          .join(', and ')
          .replace('$RECOVERY_HOST', 'the recovery host'),
        isRare: conditions.some(({ isRare }) => isRare),
        changes: listed.filter(({ step }) => command.some(({ text }) => text === step.name)),
      };
    },
  );
}

/** Returns a step's title, with a description in place of each value that is known only at run time. */
function formatStepTitle(word: Word | undefined, scope: Scope): string {
  const text = (word && evaluateWord(word, scope))?.join(' ') ?? '';
  return text
    .replace('recovery <run_dir>', 'the recovery')
    .replace('<host>', 'each server in turn')
    .replace(': <remaining_clients>', '')
    .replace(/\$RECOVERY_\w+/u, 'the recovery host')
    .replace(/\$\{SERVICE_OF\S+/u, 'its Control Plane')
    .replaceAll('$TARGET', 'the host')
    .replace('<restarts>', 'every host')
    .replace('<title>', 'Update each database')
    .replace(/\$RUN_DIR\S*/u, 'plan-recovery')
    .replace('$BACKUP_FILE', 'the backup');
}

/** Returns a step's title for the audit, and a warning if the step cannot be undone. */
export function describeStep({ title, condition, changes }: Step) {
  const warning = describeIrreversibleStep(changes);
  return {
    title: [condition === '' ? title : `If ${condition}: ${title}`],
    warning: warning === '' ? null : [warning],
  };
}

/** Returns the warning for a step with irreversible changes, or an empty string if the step has none. */
function describeIrreversibleStep(changes: readonly Change[]): string {
  const conditions = changes
    .filter(({ isIrreversible }) => isIrreversible)
    .map((change) => change.conditions.map(({ text }) => text).join(', and '));
  if (conditions.length === 0) return '';
  return conditions.includes('')
    ? 'Cannot be undone'
    : `Cannot be undone if ${[...new Set(conditions)].join('; or if ')}`;
}
