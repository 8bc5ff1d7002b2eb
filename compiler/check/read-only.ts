// Proves that a script cannot change its host. It follows every function call with its arguments, down to the programs
// that the script runs. Each of those commands must be on the list in allowed-commands.ts.

import { flatten, type Outline, parseOutline } from '../bash/syntax.ts';
import { createDiagnostic, type Diagnostic } from '../diagnostics/diagnostic.ts';
import { isHarmlessCommand, scratch, unknown } from './allowed-commands.ts';

type Words = readonly string[];
type Variables = ReadonlyMap<string, Words>;

/**
 * The variables that the bash function begin_run sets when a script starts. No other function may assign them, because
 * this analysis assumes that they point into the scratch directory.
 */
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

  function checkSyntaxNodes(caller: string, nodes: readonly Outline[], parameters: Words): void {
    const variables = inferVariableValues(nodes, parameters);
    for (const node of nodes) {
      if (node.kind === 'output') {
        const isDescriptor = script.slice(node.start, node.target.pos).endsWith('>&');
        checkCommand(caller, [
          '>',
          ...(isDescriptor ? ['<descriptor>'] : expandWord(node.target.text, variables)),
        ]);
      } else if (node.kind === 'command') {
        const redirected = node.assignments.find(({ name }) => runtimeVariables.has(name));
        if (redirected !== undefined && caller !== 'begin_run')
          changes.add(`${caller}: ${redirected.text}`);
        checkCommand(
          caller,
          node.words.flatMap(({ text }) => expandWord(text, variables)),
        );
      }
    }
  }

  function checkCommand(caller: string, words: Words): void {
    const [name, ...rest] = words;
    // Skip the call with which the bash function clean_up runs an exit hook, because the hook's name is in a variable.
    // The hooks are still checked: this analysis ends by checking every function that nothing has called by name.
    if (name === undefined || (caller === 'clean_up' && name === unknown)) return;
    if (functions.has(name)) checkCalledFunction(name, rest);
    else if (name === 'trap') checkTrapAction(caller, rest[0] ?? '');
    else if (name === 'command') recordUnlessHarmless(caller, rest);
    else if (name === 'timeout' && rest[0] === '-k') recordUnlessHarmless(caller, rest.slice(3));
    else recordUnlessHarmless(caller, words);
  }

  function checkTrapAction(caller: string, action: string): void {
    if (action !== '-') checkSyntaxNodes(caller, flatten(parseOutline(action)), []);
  }

  function recordUnlessHarmless(caller: string, words: Words): void {
    if (!isHarmlessCommand(words)) changes.add(`${caller}: ${words.join(' ')}`);
  }

  function checkCalledFunction(name: string, words: Words): void {
    // An argument that contains whitespace is usually a message, so treat its value as unknown. Otherwise a function
    // would be analyzed again for every message that it receives.
    const parameters = words.map((word) => (/\s/u.test(word) ? unknown : word));
    const key = [name, ...parameters].join(' ');
    if (calls.has(key)) return;
    calls.add(key);
    called.add(name);
    checkSyntaxNodes(name, functions.get(name) ?? [], parameters);
  }

  checkSyntaxNodes('script', flatten(outline.filter(({ kind }) => kind !== 'function')), [unknown]);
  // Also check the functions that nothing calls by name, because a trap or an exit hook can run them.
  for (const name of functions.keys()) if (!called.has(name)) checkCalledFunction(name, [unknown]);
  return [...changes];
}

/** Returns the values of a function's parameters and variables. A variable that is assigned twice counts as unknown. */
function inferVariableValues(nodes: readonly Outline[], parameters: Words): Variables {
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
      words.flatMap(({ text }) => expandWord(text, variables)),
    );
  }
  return variables;
}

/**
 * Expands the variables in a bash word, as far as their values are known. From the first unknown value on, the rest of
 * the word becomes the placeholder `unknown`.
 */
function expandWord(text: string, variables: Variables): Words {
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

/** Returns an error for each command of the script that may change the host. */
export function checkReadOnly(path: string, script: string): readonly Diagnostic[] {
  return findPossibleChanges(script).map((change) =>
    createDiagnostic('CHK013', path, {
      what: `check.sh may change its host, in ${change}`,
      why: 'Operators rely on check.sh being read-only.',
      remedy: 'This is a bug in plan. Please report it and attach the inventory.',
    }),
  );
}
