// Finds the places where a read can fail without anybody noticing. Bash turns `set -e` off inside a condition, for
// everything that the condition calls, and it never sees the status of a substitution in an argument.

import { forEachChild, parse, type SyntaxNode } from 'unbash';
import { type BashFunction, selectReachableFunctions } from '../../compiler/bash/functions.ts';
import { memoize } from '../../compiler/text/memoize.ts';

export interface Lapse {
  readonly caller: string;
  readonly code: string;
}

/**
 * What becomes of a command's status: a condition has `tested` it, it is `returned` as that of its function or
 * substitution, or only `set -e` would see it.
 */
type StatusUse = 'tested' | 'returned' | 'unwatched';

interface Use {
  readonly node: SyntaxNode;
  readonly statusUse: StatusUse;
  /** Whether it is inside a condition of the same function. */
  readonly isInCondition: boolean;
}

/** Its status is its answer. The table of recover.sh has some that also find a row. */
const isPredicate = (name: string) =>
  /^(is|are|has|can|may|must|needs|was|covers)_|^find_(reattachment|\w+_(server|client)|pending_script_elsewhere|host_to_replace)$/u.test(
    name,
  );

/** They only print, or end the script. */
const outputs =
  /^(print_line|print_dry_run_detail|log|info|debug|warn|remind|advise|add_to_summary|announce_planned_effects?|die.*|abort|exit_.*|report_error)$/u;

/** They call their arguments as a condition. */
const testers = /^(poll_until|wait_for|wait_for_service|retry_once|query_each_in_parallel)$/u;

/** Their arguments are only words, even if a function has the same name. */
const comparers = /^(declare|is_one_of|is_listed)$/u;

const builtins =
  /^(:|true|break|continue|declare|echo|exec|exit|export|local|mapfile|printf|read|return|set|shift|sleep|trap|unset)$/u;

function listChildren(node: SyntaxNode): readonly SyntaxNode[] {
  const children: SyntaxNode[] = [];
  forEachChild(node, (child) => void children.push(child));
  return children;
}

const listNodes = (node: SyntaxNode): readonly SyntaxNode[] => [
  node,
  ...listChildren(node).flatMap(listNodes),
];

/** Every simple command and pipeline below a node, with the statusUse of its status. */
function listUses(node: SyntaxNode, statusUse: StatusUse, isInCondition: boolean): readonly Use[] {
  const visit = (child: SyntaxNode, childStatusUse: StatusUse) =>
    listUses(child, childStatusUse, isInCondition || childStatusUse === 'tested');
  const children = listChildren(node);
  switch (node.type) {
    case 'Script':
    case 'CompoundList':
      return children.flatMap((child) =>
        visit(child, child === children.at(-1) ? statusUse : 'unwatched'),
      );
    case 'Statement':
      return visit(node.command, node.background ? 'returned' : statusUse);
    case 'AndOr':
      return children.flatMap((child) =>
        visit(child, child === children.at(-1) ? statusUse : 'tested'),
      );
    case 'If':
    case 'Elif':
      return children.flatMap((child) =>
        visit(child, child === node.clause ? 'tested' : statusUse),
      );
    case 'While':
      return [...visit(node.clause, 'tested'), ...visit(node.body, 'unwatched')];
    case 'For':
    case 'ArithmeticFor':
      return children.flatMap((child) => visit(child, 'unwatched'));
    case 'CommandExpansion':
    case 'ArithmeticCommandExpansion':
    case 'ProcessSubstitution':
      return children.flatMap((child) => visit(child, 'returned'));
    case 'Pipeline': {
      const own = node.prefixes.length > 0 ? 'tested' : statusUse;
      const stages = node.commands.flatMap((stage) =>
        listUses(stage, 'returned', isInCondition || own === 'tested'),
      );
      return [
        { node, statusUse: own, isInCondition: isInCondition || own === 'tested' },
        ...stages,
      ];
    }
    case 'Command':
      return [
        { node, statusUse, isInCondition },
        ...children.flatMap((child) => visit(child, statusUse)),
      ];
    default:
      return children.flatMap((child) => visit(child, statusUse));
  }
}

const listUsesIn = memoize((text) => listUses(parse(text), 'returned', false));
const getUses = ({ text }: BashFunction) => listUsesIn(text);

/** `$(<FILE)` starts no process. */
const isSubstitution = (node: SyntaxNode) =>
  /^(CommandExpansion|ArithmeticCommandExpansion|ProcessSubstitution)$/u.test(node.type) &&
  'text' in node &&
  !node.text.startsWith('$(<');

/** The functions that may run without `set -e`. */
function findUnguarded(functions: readonly BashFunction[]): ReadonlySet<string> {
  const tested = functions.flatMap(getUses).flatMap(({ node, isInCondition }) => {
    if (node.type !== 'Command' || node.name === undefined) return [];
    const words = [node.name, ...node.args].map(({ text }) => text);
    if (isInCondition) return comparers.test(node.name.text) ? node.name.text : words;
    return testers.test(node.name.text) ? words.slice(1) : [];
  });
  const workers = functions.filter(({ name }) => !outputs.test(name));
  const predicates = workers.map(({ name }) => name).filter(isPredicate);
  return new Set(
    selectReachableFunctions(workers, [...tested, ...predicates]).map(({ name }) => name),
  );
}

/** Whether a command can come back with a failure that it has not reported. */
function canFail(node: SyntaxNode, functions: readonly BashFunction[], seen: string[]): boolean {
  if (node.type !== 'Command') return true;
  if (node.name === undefined) return listNodes(node).some(isSubstitution);
  const { text: name } = node.name;
  if (builtins.test(name) || outputs.test(name) || seen.includes(name)) return false;
  const called = functions.find((each) => each.name === name);
  if (called === undefined) return true;
  return getUses(called).some(
    (use) =>
      (use.statusUse !== 'tested' && canFail(use.node, functions, [...seen, name])) ||
      (use.node.type === 'Command' &&
        use.node.name?.text === 'return' &&
        use.node.args[0]?.text !== '0' &&
        use.node.args.length + Number(called.text.includes('|| return\n')) > 0),
  );
}

const describe = ({ name, text }: BashFunction, { pos, end }: SyntaxNode): Lapse => ({
  caller: name,
  code: text.slice(pos, end),
});

/** The commands that may run without `set -e`, and whose failure nothing else would notice. */
export function findUncheckedCommands(functions: readonly BashFunction[]): readonly Lapse[] {
  const unguarded = findUnguarded(functions);
  return functions.flatMap((each) =>
    getUses(each)
      .filter(
        ({ statusUse, isInCondition }) =>
          statusUse === 'unwatched' && (isInCondition || unguarded.has(each.name)),
      )
      .filter(({ node }) => canFail(node, functions, []))
      .map(({ node }) => describe(each, node)),
  );
}

/** The substitutions whose status bash drops, because they are not all that an assignment does. */
export function findMaskedSubstitutions(one: BashFunction): readonly Lapse[] {
  const nodes = listNodes(parse(one.text));
  const assigned = nodes.flatMap((node) =>
    node.type === 'Command' && node.name === undefined
      ? findOutermostSubstitutions(node).slice(-1)
      : [],
  );
  return nodes
    .filter((node) => isSubstitution(node) && !assigned.includes(node))
    .map((node) => describe(one, node));
}

function findOutermostSubstitutions(node: SyntaxNode): readonly SyntaxNode[] {
  return isSubstitution(node) ? [node] : listChildren(node).flatMap(findOutermostSubstitutions);
}

/** The reads of a predicate whose failure would be its answer. */
export function findFailuresAsAnswers(one: BashFunction): readonly Lapse[] {
  if (!isPredicate(one.name)) return [];
  return getUses(one)
    .filter(
      ({ node, statusUse }) => statusUse !== 'unwatched' && listNodes(node).some(isSubstitution),
    )
    .filter(({ node }) => !/^(.|\\\n)*\|\| abort\b/u.test(one.text.slice(node.end)))
    .map(({ node }) => describe(one, node));
}

/** `jq -e` fails in the same way for `false` as for a crash. That is right only if its output is the answer. */
export function findJqConditions(one: BashFunction): readonly Lapse[] {
  return getUses(one)
    .map(({ node }) => describe(one, node))
    .filter(({ code }) => /^jq\w* (-\w+ )*-[a-z]*e[a-z]* .* >\/dev\/null( 2>&1)?$/su.test(code));
}

const unwrapNegation = (node: SyntaxNode): SyntaxNode =>
  node.type === 'Pipeline' && node.commands.length === 1 ? (node.commands[0] ?? node) : node;

function isAssignedRead(operand: SyntaxNode): boolean {
  const node = unwrapNegation(operand);
  return node.type === 'Command' && node.name === undefined && listNodes(node).some(isSubstitution);
}

/** The reads in a condition whose failure takes the same branch as some answer, or no branch at all. */
function findSharedBranches(
  clause: SyntaxNode,
  hasElse: boolean,
  text: string,
): readonly SyntaxNode[] {
  const last = listChildren(clause).at(-1);
  if (last?.type !== 'Statement') return [];
  const { command } = last;
  const operands = command.type === 'AndOr' ? command.commands : [command];
  const hasAlternatives = command.type === 'AndOr' && command.operators.includes('||');
  const hasTests = !operands.every(isAssignedRead);
  return operands
    .filter(isAssignedRead)
    .filter(({ pos }) => (text[pos] === '!' ? hasTests && hasAlternatives : hasTests || !hasElse));
}

/**
 * A read in a condition needs a branch for its failure alone: `if ! x=$(...); then`, or `if x=$(...); then ... else`.
 * A loop is left out, because it asks again.
 */
export function findAmbiguousAssignments(one: BashFunction): readonly Lapse[] {
  return listNodes(parse(one.text))
    .flatMap((node) =>
      node.type === 'If'
        ? [node, ...node.elif].flatMap(({ clause }, index) =>
            findSharedBranches(
              clause,
              node.else !== undefined || index < node.elif.length,
              one.text,
            ),
          )
        : [],
    )
    .map((node) => describe(one, node));
}

/** Functions that are passed by name, as to a trap or a wrapper, may also run without `set -e`. `step` and `run` keep it. */
function listPassedNames(node: SyntaxNode): readonly string[] {
  if (node.type !== 'Command') return [];
  const name = node.name?.text ?? '';
  const words = [...node.prefix, ...node.args].map((word) => ('text' in word ? word.text : ''));
  if (name === 'trap' || words[0]?.startsWith('EXIT_HOOKS')) return words.join().split(/\W+/u);
  if (comparers.test(name) || name === 'local') return [];
  return words.slice({ run: 1, step: 2 }[name] ?? 0);
}

/** A function's `COMMAND || return` and `COMMAND || abort`, outside its conditions. */
function listGuards(one: BashFunction): readonly Lapse[] {
  const conditions = getUses(one).filter(({ isInCondition }) => isInCondition);
  return listNodes(parse(one.text)).flatMap((node) => {
    if (node.type !== 'AndOr' || node.operators.join() !== '||') return [];
    const [command, guard] = node.commands;
    if (command === undefined || guard === undefined) return [];
    const isGuard = /^(return|abort)$/u.test(describe(one, guard).code);
    const isRead =
      /^(Command|Pipeline)$/u.test(command.type) && !/^(!|cd )/u.test(one.text.slice(command.pos));
    const isInCondition = conditions.some((use) => use.node.pos === guard.pos);
    return isGuard && isRead && !isInCondition ? describe(one, node) : [];
  });
}

/** The guards that protect nothing, because their function runs with `set -e` in each of these scripts. */
export function findNeedlessGuards(
  scripts: readonly (readonly BashFunction[])[],
): readonly Lapse[] {
  const unguarded = new Set(
    scripts.flatMap((functions) => {
      const passed = functions.flatMap(getUses).flatMap(({ node }) => listPassedNames(node));
      const hooks = selectReachableFunctions(functions, passed).map(({ name }) => name);
      return [...findUnguarded(functions), ...hooks];
    }),
  );
  const functions = new Map(scripts.flat().map((one) => [one.text, one]));
  return [...functions.values()]
    .filter(({ name }) => !unguarded.has(name) && !outputs.test(name))
    .flatMap(listGuards);
}
