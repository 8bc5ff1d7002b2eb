// Works out what the words of a bash command stand for, as far as that is known before the script runs.

import type { Assignment, Word, WordPart } from 'unbash';
import type { Outline } from '../bash/syntax.ts';

export type Words = readonly string[];
type Variables = ReadonlyMap<string, Words>;

/** A placeholder for a value that is known only at run time. */
export const unknown = '?';
/** A placeholder for a script's scratch directory, which is in memory, and is deleted when the script ends. */
export const scratch = '‹scratch›';
/** Precedes a word that the core has written, and that other code has only passed on. */
export const fromCore = '§';

export const unmark = (word: string) => word.replace(fromCore, '');

/** These variables count as having such values everywhere, so every assignment to them is checked. */
export const fixedVariables: Variables = new Map<string, Words>([
  ...['SCRATCH', 'SHARED_SCRATCH', 'PLAN_SCRATCH'].map((name) => [name, [scratch]] as const),
  ...['LOG_FILE', 'ERROR_FILE', 'FIX_FILE', 'CHANGE_COUNT_FILE', 'EVENT_QUEUE'].map(
    (name) => [name, [`${scratch}/file`]] as const,
  ),
  ['RUN_DIR', ['plan-recovery/recovery']],
]);

/** Returns the values of a function's parameters and variables. A variable that is assigned twice counts as unknown. */
export function inferVariableValues(nodes: readonly Outline[], parameters: Words): Variables {
  const isShifted = nodes.some((node) => /^(?:shift|set)$/u.test(getProgram(node)));
  const variables = new Map([...fixedVariables, ['@', isShifted ? [unknown] : parameters]]);
  const assignments = nodes.flatMap(listAssignments);
  const names = assignments.map(({ name }) => name);
  for (const { name, value } of assignments) {
    if (fixedVariables.has(name) || names.indexOf(name) !== names.lastIndexOf(name)) continue;
    variables.set(name, expandValue(value, variables));
  }
  return variables;
}

const getProgram = (node: Outline) => (node.kind === 'command' && node.words[0]?.text) || '';

interface VariableAssignment {
  readonly name: string;
  /** Absent if the value is read at run time. */
  readonly value?: Assignment['value'] | undefined;
}

/** Lists the variables that a command or a loop may assign. */
export function listAssignments(node: Outline): readonly VariableAssignment[] {
  if (node.kind === 'loop') {
    return [{ name: node.variable, value: node.words.length === 1 ? node.words[0] : undefined }];
  }
  if (node.kind !== 'command') return [];
  const isReading = /^(?:read|mapfile|printf)$/u.test(getProgram(node));
  return [
    ...node.assignments.map(({ name, value, append, index }) =>
      append || index ? { name } : { name, value },
    ),
    ...(isReading ? node.words.map(({ value: name }) => ({ name })) : []),
  ];
}

export function expandValue(value: VariableAssignment['value'], variables: Variables): Words {
  if (value === undefined) return [unknown];
  return (value.type === 'Word' ? [value] : value.elements).flatMap((word) =>
    expandWord(word, variables),
  );
}

/** Returns the words that a bash word expands to. Each value that is not known becomes the placeholder `unknown`. */
export function expandWord({ parts, value }: Word, variables: Variables): Words {
  return parts === undefined ? [value] : expandParts(parts, variables);
}

function expandParts(parts: readonly WordPart[], variables: Variables): Words {
  const values = parts.map((part) => expandPart(part, variables));
  // A word that is put together here is no longer the core's own.
  return values.length === 1 ? values.flat() : [values.flat().map(unmark).join('')];
}

function expandPart(part: WordPart, variables: Variables): Words {
  switch (part.type) {
    case 'Literal':
    case 'SingleQuoted':
    case 'AnsiCQuoted':
      return [part.value];
    case 'Glob':
      return [part.text];
    case 'DoubleQuoted':
      return expandParts(part.parts, variables);
    case 'CommandExpansion':
      return [/^\$\(mktemp (?:-d )?\/dev\/shm\/[\w.-]+\)$/u.test(part.text) ? scratch : unknown];
    default:
      return expandParameter(part.text, variables);
  }
}

/** Expands `$1`, `${name}`, `${name[@]}` or `${@:2}`. A default value is ignored if it is empty or /dev/null. */
function expandParameter(text: string, variables: Variables): Words {
  const [, name = '', isArray, first = '1'] =
    /^\$\{?(\w+|@)(\[@\])?(?::(\d)|:\?|@Q|:-(?:\/dev\/null|\$\{SCRATCH\})?)?\}?$/u.exec(text) ?? [];
  if (name === '0') return ['‹self›'];
  if (name === '@' || isArray) return variables.get(name)?.slice(Number(first) - 1) ?? [unknown];
  const value = /^\d$/u.test(name)
    ? variables.get('@')?.[Number(name) - 1]
    : variables.get(name)?.[0];
  return [value ?? unknown];
}
