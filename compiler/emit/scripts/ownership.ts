// Lists the global variables that a subject's functions set, and the stored state that they refer to. The subject's
// heading shows both lists.

import type { BashFunction } from '../../bash/functions.ts';
import { flatten, type Outline } from '../../bash/syntax.ts';

type Command = Extract<Outline, { kind: 'command' }>;

/** The comment lines that follow the introduction of a subject with these functions. */
export function describeOwnership(functions: readonly BashFunction[]): readonly string[] {
  const code = functions.map(({ text }) => text.replace(/^\s*#.*$/gmu, '')).join('\n');
  const find = (pattern: RegExp) => code.match(pattern) ?? [];
  const lines = [
    ...formatList('Sets:', functions.flatMap(listAssignedGlobals)),
    ...formatList(
      'State in $RUN_DIR:',
      find(/(?<=\{RUN_DIR(?::\?)?\}\/|_marker ["']?)[a-z][\w.-]*\w/gu),
    ),
    ...formatList(
      'State in plan-recovery/, on disk or in etcd:',
      find(/(?<=plan-recovery\/)[a-z][\w.-]*\w/gu),
    ),
  ];
  return lines.length === 0 ? [] : ['#', ...lines];
}

function listAssignedGlobals({ outline }: BashFunction): readonly string[] {
  const commands = flatten([outline]).filter((node) => node.kind === 'command');
  const isLocal = ({ words }: Command) => words[0]?.text === 'local';
  const locals = new Set(commands.filter(isLocal).flatMap(listAssignedNames));
  return commands
    .flatMap(listAssignedNames)
    .filter((name) => /^[A-Z][A-Z0-9_]*$/u.test(name) && !locals.has(name))
    .filter((name) => !name.startsWith('SQL_')); // a constant, and not state
}

/**
 * Lists the variables that a command sets. An assignment in front of a command does not count, because it lasts only
 * for that command.
 */
function listAssignedNames({ words, assignments }: Command): readonly string[] {
  const [program, ...operands] = words.map(({ text }) => text);
  const assigned = assignments.map(({ name }) => name);
  if (program === undefined) return assigned;
  if (/^(?:declare|export|local)$/u.test(program)) return [...assigned, ...operands];
  if (program === 'printf') return operands[0] === '-v' ? operands.slice(1, 2) : [];
  return /^(?:mapfile|read)$/u.test(program) ? operands : [];
}

function formatList(label: string, names: readonly string[]): readonly string[] {
  if (names.length === 0) return [];
  const text = `${label} ${[...new Set(names)].sort().join(', ')}`;
  const lines = text.match(/\S.{0,114}(?= |$)/gu) ?? [];
  return lines.map((line, index) => `# ${index === 0 ? '' : '  '}${line}`);
}
