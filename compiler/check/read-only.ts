// Proves that only the core of a script can change a host or the cluster. It follows every function call with its
// arguments, down to the programs that the script runs. A command must either have been written in the core, or be
// allowed by allowed-commands.ts.

import { type BashFunction, getOutline } from '../bash/functions.ts';
import { flatten, type Outline, parseOutline } from '../bash/syntax.ts';
import { createDiagnostic, type Diagnostic } from '../diagnostics/diagnostic.ts';
import { analyzeScript } from '../emit/core.ts';
import { memoize } from '../text/memoize.ts';
import { createAllowList, readOnlyScripts } from './allowed-commands.ts';
import type { ScriptText } from './shapes.ts';
import {
  expandValue,
  expandWord,
  fromCore,
  inferVariableValues,
  listAssignments,
  unknown,
  unmark,
  type Words,
} from './values.ts';

/** Returns an error for each command outside the core that may change something. The scripts must be of one bundle. */
export function checkCodeOutsideCore(scripts: readonly ScriptText[]): readonly Diagnostic[] {
  const checkedCalls = new Set<string>();
  return scripts.flatMap((script) =>
    findChangesOutsideCore(script, checkedCalls).map((change) =>
      createDiagnostic('CHK013', script.path, {
        what: `code that has to be read-only may change something, in ${change}`,
        why: 'A reviewer who has read the core relies on all other code being read-only.',
        remedy: 'This is a bug in plan. Please report it and attach the inventory.',
      }),
    ),
  );
}

/** The code that is being checked. */
interface Caller {
  /** The name of its function, after those of the functions outside the core that have led there. */
  readonly name: string;
  /** Whether this is a part of the core that may change things. A person reads it, so its own commands are not checked. */
  readonly mayChange: boolean;
}

const topLevel: Caller = { name: 'script', mayChange: false };

/**
 * Returns each such command of one script, as `FUNCTION: COMMAND`. Calls that are in `checkedCalls` are skipped, because
 * the scripts have most of their functions in common.
 */
export function findChangesOutsideCore(
  { path, text }: ScriptText,
  checkedCalls = new Set<string>(),
): readonly string[] {
  const { ownCode, definitions, core } = analyzeScript(text);
  const functions = new Map(definitions.map((each) => [each.name, each]));
  const isReadOnly = readOnlyScripts.test(path);
  const allowList = createAllowList({ mayWriteWorkingFiles: !isReadOnly });
  const changes = new Set<string>();

  function refuse(caller: Caller, words: Words): void {
    changes.add(`${caller.name}: ${words.map(unmark).join(' ')}`);
  }

  function checkCode(caller: Caller, nodes: readonly Outline[], parameters: Words): void {
    const variables = inferVariableValues(nodes, parameters);
    for (const node of nodes) {
      const words =
        node.kind === 'command' ? node.words.flatMap((word) => expandWord(word, variables)) : [];
      checkCommand(caller, caller.mayChange ? words.map((word) => fromCore + unmark(word)) : words);
      if (caller.mayChange) continue;
      if (node.kind === 'function') refuse(caller, [`${node.name}()`]);
      if (node.kind === 'output') {
        checkCommand(caller, [node.operator, ...expandWord(node.target, variables).map(unmark)]);
      }
      for (const { name, value } of listAssignments(node)) {
        const assigned = expandValue(value, variables).map(unmark).join(' ');
        if (!allowList.hasAssignment(name, assigned)) refuse(caller, [`${name}=${assigned}`]);
      }
    }
  }

  function checkCommand(caller: Caller, words: Words): void {
    const [first, ...rest] = words;
    if (first === undefined) return;
    const callee = functions.get(unmark(first));
    if (callee !== undefined) checkCall(caller, callee, rest, first.startsWith(fromCore));
    else if (unmark(first) === 'trap') checkTrapAction(caller, unmark(rest[0] ?? ''));
    else if (!allowList.hasCommand(words)) refuse(caller, words);
  }

  function checkTrapAction(caller: Caller, action: string): void {
    if (action !== '-') checkCode(caller, listSteps(parseOutline(action)), []);
  }

  function checkCall(
    caller: Caller,
    callee: BashFunction,
    words: Words,
    isFromCore: boolean,
  ): void {
    const { name } = callee;
    const reason = core.get(name);
    const mayChange =
      reason === 'change' || reason === 'trusted' || (reason === 'tool' && isFromCore);
    if (reason === 'change' && !isFromCore && caller !== topLevel) refuse(caller, [name, ...words]);
    // An argument with white space is usually a message. Without this, a function would be checked once for each.
    const parameters = words.map((word) => word.replace(/[^§]*\s.*/su, unknown));
    const key = [identify(callee), isReadOnly, mayChange, ...parameters].join(' ');
    if (checkedCalls.has(key)) return;
    checkedCalls.add(key).add(identify(callee));
    const chain = mayChange || caller === topLevel ? name : `${caller.name} > ${name}`;
    const inner = { name: chain, mayChange };
    if (!mayChange) refuseWritingSql(inner, callee);
    checkCode(inner, listStepsOfFunction(callee.text), parameters);
  }

  /** A session of Postgres is read-only unless it is given such SQL. See the bash function query_with_timeout. */
  function refuseWritingSql(caller: Caller, { name, words, text }: BashFunction): void {
    if (core.get(name) === 'writing SQL') return; // whoever uses it is judged
    const named = words.values().filter((word) => core.get(word) === 'writing SQL');
    const inline = text.match(/\/\* writes \*\/|READ WRITE/gu) ?? [];
    for (const sql of [...named, ...inline]) refuse(caller, [sql]);
  }

  const outsideFunctions = parseOutline(ownCode).filter(({ kind }) => kind !== 'function');
  checkCode(topLevel, listSteps(outsideFunctions), [unknown]);
  // A function that nothing has called by name may be an exit hook. Its callees get their arguments from it.
  const isUnchecked = (each: BashFunction) => !checkedCalls.has(identify(each));
  const unchecked = definitions.filter(isUnchecked);
  const isCalled = ({ name }: BashFunction) =>
    unchecked.some((other) => other.name !== name && other.words.has(name));
  for (const each of [...unchecked.filter((each) => !isCalled(each)), ...unchecked]) {
    if (isUnchecked(each)) checkCall(topLevel, each, [fromCore + unknown], false);
  }
  for (const [name, reason] of isReadOnly ? core : []) {
    if (reason === 'change') changes.add(`${name}: a declared change`);
  }
  return [...changes];
}

/** Lists the parts of a syntax tree that do something: commands, loops, redirections and definitions of functions. */
function listSteps(code: readonly Outline[]): readonly Outline[] {
  return flatten(code).filter(({ kind }) => kind !== 'word' && kind !== 'statement');
}

const listStepsOfFunction = memoize((text) => listSteps(getOutline(text)[0]?.children ?? []));

const identities = new Map<string, string>();

/** Returns a short key for a function's text. Its name would not do, because two scripts may define it differently. */
function identify({ text }: BashFunction): string {
  return identities.getOrInsert(text, `#${identities.size}`);
}
