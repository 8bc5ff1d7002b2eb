// Lists the state that the functions of a library folder touch: the global variables that they set, and their files and
// etcd keys. A generated script shows these lists in the heading above those functions.

import { type BashFunction, getOutline } from '../../bash/functions.ts';
import { flatten, type Outline } from '../../bash/syntax.ts';
import { memoize } from '../../text/memoize.ts';

type Command = Extract<Outline, { kind: 'command' }>;

/**
 * Returns bash comment lines about the state of these functions. The lines list the global variables that the functions
 * set, and their files and etcd keys.
 */
export function describeGlobalsAndState(functions: readonly BashFunction[]): readonly string[] {
  const owned = functions.map(({ text }) => listGlobalsAndState(text));
  const list = (label: string, kind: keyof (typeof owned)[number]) =>
    formatList(
      label,
      owned.flatMap((each) => each[kind]),
    );
  const lines = [
    ...list('Sets:', 'globals'),
    ...list('State in $RUN_DIR:', 'runState'),
    ...list('State in plan-recovery/, on disk or in etcd:', 'sharedState'),
  ];
  return lines.length === 0 ? [] : ['#', ...lines];
}

const listGlobalsAndState = memoize((definition) => {
  const code = definition.replace(/^\s*#.*$/gmu, '');
  const find = (pattern: RegExp): readonly string[] => code.match(pattern) ?? [];
  return {
    globals: listAssignedGlobals(definition),
    runState: find(/(?<=\{RUN_DIR(?::\?)?\}\/|_recovery_file ["']?)[a-z][\w.-]*\w/gu),
    sharedState: find(/(?<=plan-recovery\/)[a-z][\w.-]*\w/gu),
  };
});

function listAssignedGlobals(code: string): readonly string[] {
  const commands = flatten(getOutline(code)).filter((node) => node.kind === 'command');
  const isLocal = ({ words }: Command) => words[0]?.text === 'local';
  const locals = new Set(commands.filter(isLocal).flatMap(listAssignedNames));
  return commands
    .flatMap(listAssignedNames)
    .filter((name) => /^[A-Z][A-Z0-9_]*$/u.test(name) && !locals.has(name))
    .filter((name) => !name.startsWith('SQL_')); // a constant, and not state
}

/**
 * Lists the variables that a command sets. A prefix such as `NAME=value command` does not count, because it lasts only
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
