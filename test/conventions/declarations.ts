// Finds the variables, arrays and functions that a script uses without declaring them. It needs the expansions,
// which the compiler's outline leaves out.

import { type Command, forEachChild, parse, type SyntaxNode } from 'unbash';
import { memoize } from '../../compiler/text/memoize.ts';

const setByBash =
  /^(?:\W|\d+|_|BASH\w*|EUID|FUNCNAME|HOSTNAME|HOSTTYPE|LINENO|PATH|PIPESTATUS|PWD|RANDOM|SECONDS|TMPDIR)$/u;

/** The commands that assign to the variables which their arguments name. */
const assigners = /^(?:declare|local|readonly|mapfile|printf|read|read_typed_line)$/u;

export function findUndeclared(script: string): readonly string[] {
  const parts = parse(script).commands.map(({ pos, end }) => analyze(script.slice(pos, end)));
  const declared = new Set(parts.flatMap((part) => part.declared));
  const used = new Set(parts.flatMap((part) => part.used));
  return [...used].filter((name) => !declared.has(name) && !setByBash.test(name));
}

/** Takes a function or a top-level statement. What it first tests for is optional there. */
const analyze = memoize((code) => {
  const nodes: SyntaxNode[] = [];
  const visit = (node: SyntaxNode): void => {
    nodes.push(node);
    forEachChild(node, visit);
  };
  visit(parse(code));
  const isTested = (name: string) =>
    [`-n "\${${name}:-}"`, `[[ -v ${name} `, `declare -F ${name.replace('()', '')} `].some((test) =>
      code.includes(test),
    );
  return {
    used: nodes.flatMap(listUses).filter((name) => !isTested(name)),
    declared: nodes.flatMap(listDeclarations),
  };
});

/** Names a variable as `NAME`, an associative array as `NAME[key]`, and a function as `name()`. */
function listUses(node: SyntaxNode): readonly string[] {
  switch (node.type) {
    case 'ParameterExpansion': {
      if (node.index !== undefined) return [nameArray(node.parameter, node.index.text)];
      const isOptional =
        node.operation?.type === 'Default' && !node.operation.operator.endsWith('?');
      return isOptional ? [] : [node.parameter];
    }
    case 'Assignment':
      return node.index === undefined ? [] : [nameArray(node.name, node.index.text)];
    case 'ArithmeticWord':
      return /^[a-z_]\w*/iu.exec(node.value) ?? [];
    case 'Command': {
      const name = node.name?.text ?? '';
      return /^(?!pg_)[a-z]+_\w+$/u.test(name) ? [`${name}()`] : [];
    }
    default:
      return [];
  }
}

/** Without `declare -A`, bash evaluates a key as arithmetic, even if the expansion has a default. */
function nameArray(name: string, index: string): string {
  return /^(?:["']|--)/u.test(index) ? `${name}[key]` : name;
}

function listDeclarations(node: SyntaxNode): readonly string[] {
  switch (node.type) {
    case 'Assignment':
      return node.index === undefined ? [node.name] : [];
    case 'For':
      return [node.name.value];
    case 'Function':
      return [`${node.name.value}()`];
    case 'Redirect':
      return node.descriptor?.type === 'FileDescriptorVariable' ? [node.descriptor.name] : [];
    case 'Command':
      return listAssigned(node);
    default:
      return [];
  }
}

function listAssigned({ name, args }: Command): readonly string[] {
  const words = args.map(({ text }) => text);
  const names = words.flatMap((word) => /^\w+(?==|$)/u.exec(word) ?? []);
  if (words[0] === '/usr/bin/env') return names; // the preamble sets the script's environment
  if (!assigners.test(name?.text ?? '')) return [];
  const isAssociative = /^-\w*A/u.test(words[0] ?? '');
  return isAssociative ? names.flatMap((each) => [each, `${each}[key]`]) : names;
}
