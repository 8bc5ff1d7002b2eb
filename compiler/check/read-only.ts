// Proves that a script cannot change its host. It follows every call from the top of the script, passes the arguments
// down to the programs that are finally run, and compares those with a list of what is allowed.

import { flatten, type Outline, parseOutline } from '../bash/syntax.ts';
import { createDiagnostic, type Diagnostic } from '../diagnostics/diagnostic.ts';
import { isHarmless, scratch, unknown } from './allowed-commands.ts';

type Words = readonly string[];
type Variables = ReadonlyMap<string, Words>;

/** The variables that begin_run sets when a script starts. No other function may assign them. */
const runtimeVariables: Variables = new Map<string, Words>([
  ...['SCRATCH', 'SHARED_SCRATCH', 'PLAN_SCRATCH'].map((name) => [name, [scratch]] as const),
  ...['LOG_FILE', 'ERROR_FILE', 'FIX_FILE', 'CHANGE_COUNT_FILE'].map(
    (name) => [name, [`${scratch}/file`]] as const,
  ),
]);

/** Returns each command that may change the host, as `FUNCTION: COMMAND`. */
export function findPossibleChanges(script: string): readonly string[] {
  const outline = parseOutline(script);
  const functions = new Map(
    outline.flatMap((node) =>
      node.kind === 'function' ? [[node.name, flatten(node.children)] as const] : [],
    ),
  );
  const changes = new Set<string>();
  const [calls, called] = [new Set<string>(), new Set<string>()];

  function visit(caller: string, nodes: readonly Outline[], parameters: Words): void {
    const variables = assignVariables(nodes, parameters);
    for (const node of nodes) {
      if (node.kind === 'output') {
        const isDescriptor = script.slice(node.start, node.target.pos).endsWith('>&');
        judge(caller, [
          '>',
          ...(isDescriptor ? ['<descriptor>'] : expand(node.target.text, variables)),
        ]);
      } else if (node.kind === 'command') {
        const redirected = node.assignments.find(({ name }) => runtimeVariables.has(name));
        if (redirected !== undefined && caller !== 'begin_run')
          changes.add(`${caller}: ${redirected.text}`);
        judge(
          caller,
          node.words.flatMap(({ text }) => expand(text, variables)),
        );
      }
    }
  }

  function judge(caller: string, words: Words): void {
    const [name, ...rest] = words;
    // clean_up calls the exit hooks through a variable. Skip that call, because every function is checked below.
    if (name === undefined || (caller === 'clean_up' && name === unknown)) return;
    if (functions.has(name)) call(name, rest);
    else if (name === 'trap') judgeTrap(caller, rest[0] ?? '');
    else if (name === 'command') judgeProgram(caller, rest);
    else if (name === 'timeout' && rest[0] === '-k') judgeProgram(caller, rest.slice(3));
    else judgeProgram(caller, words);
  }

  function judgeTrap(caller: string, action: string): void {
    if (action !== '-') visit(caller, flatten(parseOutline(action)), []);
  }

  function judgeProgram(caller: string, words: Words): void {
    if (!isHarmless(words)) changes.add(`${caller}: ${words.join(' ')}`);
  }

  function call(name: string, words: Words): void {
    // Treat an argument with whitespace, which is usually a message, as unknown. Otherwise a function would be analyzed
    // again for every message that it receives.
    const parameters = words.map((word) => (/\s/u.test(word) ? unknown : word));
    const key = [name, ...parameters].join(' ');
    if (calls.has(key)) return;
    calls.add(key);
    called.add(name);
    visit(name, functions.get(name) ?? [], parameters);
  }

  visit('script', flatten(outline.filter(({ kind }) => kind !== 'function')), [unknown]);
  // Also check the functions that nothing calls by name, because a trap or an exit hook can run them.
  for (const name of functions.keys()) if (!called.has(name)) call(name, [unknown]);
  return [...changes];
}

/** Returns the values of a function's parameters and variables. A variable that is assigned twice counts as unknown. */
function assignVariables(nodes: readonly Outline[], parameters: Words): Variables {
  const commands = nodes.filter((node) => node.kind === 'command');
  const isShifted = commands.some(({ words }) => words[0]?.text === 'shift');
  const variables = new Map([...runtimeVariables, ['@', isShifted ? [unknown] : parameters]]);
  const assignments = commands.flatMap((command) => command.assignments);
  const assigned = [
    ...assignments.map(({ name }) => name),
    ...nodes.flatMap((node) => (node.kind === 'loop' ? node.variable : [])),
    ...commands.flatMap(({ words }) =>
      /^(?:read|mapfile|printf)$/u.test(words[0]?.text ?? '') ? words.map(({ text }) => text) : [],
    ),
  ];
  for (const { name, value } of assignments) {
    if (runtimeVariables.has(name) || assigned.indexOf(name) !== assigned.lastIndexOf(name))
      continue;
    const words = value.type === 'Word' ? [value] : value.elements;
    variables.set(
      name,
      words.flatMap(({ text }) => expand(text, variables)),
    );
  }
  return variables;
}

/** Returns the words that a word of bash expands to. Everything from the first part that is not known is `unknown`. */
function expand(text: string, variables: Variables): Words {
  if (/^'[^']*'$/u.test(text)) return [text.slice(1, -1)];
  const all = variables.get('@') ?? [];
  const [isList, array = '@', first = 1] =
    /^"\$(?:@|\{(\w+)\[@\]\}|\{@:(\d)\})"$/u.exec(text) ?? [];
  if (isList !== undefined) return variables.get(array)?.slice(Number(first) - 1) ?? [unknown];
  const expanded = text
    .replace(
      /\$(\d)|\$\{(\w+)(?::\?|:-(?:\/dev\/null)?)?\}/gu,
      (_, position?: string, name = '') => {
        const index = Number(position ?? name);
        return (Number.isNaN(index) ? variables.get(name)?.[0] : all[index - 1]) ?? unknown;
      },
    )
    .replace(/[$`].*/su, unknown);
  return [expanded.replace(/["']/gu, '')];
}

export function checkReadOnly(path: string, script: string): readonly Diagnostic[] {
  return findPossibleChanges(script).map((change) =>
    createDiagnostic('CHK013', path, {
      what: `the check may change its host, in ${change}`,
      why: 'Operators run the check because it is harmless.',
      remedy: 'This is a bug in plan. Please report it and attach the inventory.',
    }),
  );
}
