// Finds the functions that share state in ways that their callers cannot see.

import { forEachChild, parse, type SyntaxNode } from 'unbash';
import { type BashFunction, selectReachableFunctions } from '../../compiler/bash/functions.ts';

function listNodes(node: SyntaxNode, isEntered: (each: SyntaxNode) => boolean): SyntaxNode[] {
  const nodes = [node];
  if (isEntered(node))
    forEachChild(node, (child) => void nodes.push(...listNodes(child, isEntered)));
  return nodes;
}

function listLocals(nodes: readonly SyntaxNode[]): readonly string[] {
  return nodes.flatMap((node) =>
    node.type === 'Command' && node.name?.text === 'local'
      ? node.args.flatMap(({ text }) => /^\w+/u.exec(text) ?? [])
      : [],
  );
}

/** Globals are upper case, so a lower-case variable that is not local would be a caller's. */
export function findBorrowedVariables({ text }: BashFunction): readonly string[] {
  const nodes = listNodes(parse(text), () => true);
  const names = nodes.flatMap((node) => {
    if (node.type === 'ParameterExpansion') return node.parameter;
    if (node.type === 'ArithmeticWord') return /^\w+/u.exec(node.value) ?? [];
    return node.type === 'Assignment' ? node.name : [];
  });
  const locals = listLocals(nodes);
  return [...new Set(names)].filter(
    (name) => /^(?!https?_proxy)[a-z]/u.test(name) && !locals.includes(name),
  );
}

/** The globals that a function assigns, itself or through others. A command substitution keeps its own. */
export function findAssignedGlobals(
  { name, text }: BashFunction,
  functions: readonly BashFunction[],
): readonly string[] {
  const nodes = listNodes(parse(text), ({ type }) => !/^(CommandExpansion|Subshell)$/u.test(type));
  const locals = listLocals(nodes);
  const others = functions.filter((each) => each.name !== name);
  const assigned = nodes.flatMap((node) => {
    if (node.type === 'Assignment') return node.name;
    const called = others.find((each) => node.type === 'Command' && each.name === node.name?.text);
    return called === undefined ? [] : findAssignedGlobals(called, others);
  });
  return [...new Set(assigned)].filter((each) => each !== 'IFS' && !locals.includes(each));
}

export function findStarters(
  { name }: BashFunction,
  functions: readonly BashFunction[],
): readonly string[] {
  return selectReachableFunctions(functions, [name])
    .map((each) => each.name)
    .filter((each) => /^(run|run_child_script|start_script|start_job)$/u.test(each));
}
