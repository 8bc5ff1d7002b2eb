// Makes every subshell and program of a script a site that strike.bash can fail. No line moves.

import { createHash } from 'node:crypto';
import { forEachChild, parse, type SyntaxNode } from 'unbash';
import { type BashFunction, parseFunctions } from '../../../compiler/bash/functions.ts';
import { memoize } from '../../../compiler/emit/memoize.ts';

/** They only pass a command on, so its call site is that of their caller. */
const wrappers =
  /^(jq_\w+|sql_\w+|run|with_timeout|retry_once|is_true|has_match|is_successful|get_response|take_lock|(etcd_)?http_request|api_(request|get)|etcdctl_\w+|read_etcd|docker_(once|retry)|systemctl|get_unit_property|probe_port|is_listening)$/u;

/** The same in every script that has the function. Several scripts have a `preflight` of their own. */
function nameFunction({ name, text }: BashFunction): string {
  const digest = createHash('sha256').update(text.replace(/\d/gu, '')).digest('hex');
  return /^(main|preflight|apply|describe_consequences)$/u.test(name)
    ? `${name}.${digest.slice(0, 4)}`
    : name;
}

/** A subshell that only runs programs or a pipeline fails when they do, and so is no site of its own. */
function hasOwnWork(node: SyntaxNode): boolean {
  if (node.type === 'Script')
    return node.commands.length > 1 || node.commands.some(({ command }) => hasOwnWork(command));
  if (node.type !== 'Command') return node.type !== 'Pipeline';
  const name = node.name?.text ?? '';
  return name.includes('_') ? !/^(jq|sql)_/u.test(name) : /^("|echo|printf)/u.test(name);
}

const instrumentFunction = memoize((source): string => {
  const [one] = parseFunctions(source);
  if (one === undefined) return source;
  const insertions: [offset: number, text: string][] = [];
  const begin = (offset: number, flag = '') => {
    const lines = source.slice(0, offset).split('\n');
    const place = `+${lines.length - ('line' in one.outline ? one.outline.line : 0)}:${lines.at(-1)?.length}`;
    return ` sweep_subshell '${nameFunction(one)}${place} subshell' ${flag}; `;
  };
  const visit = (node: SyntaxNode) => {
    if (node.type === 'CommandExpansion' || node.type === 'ArithmeticCommandExpansion') {
      if (node.script !== undefined && hasOwnWork(node.script))
        insertions.push([node.pos + 2, begin(node.pos, 'has-output')]);
    } else if (node.type === 'Subshell') {
      insertions.push([node.pos + 1, begin(node.pos)]);
    } else if (node.type === 'Pipeline' && node.commands.length > 1) {
      for (const stage of node.commands.filter(hasOwnWork))
        insertions.push([stage.pos, `{${begin(stage.pos, 'has-output')}`], [stage.end, '; }']);
    }
    forEachChild(node, visit);
  };
  visit(parse(source));
  return insertions
    .sort(([a], [b]) => b - a)
    .reduce((text, [at, added]) => text.slice(0, at) + added + text.slice(at), source);
});

/** `directory` is where strike.bash is, and where it keeps its files. */
export function instrument(script: string, directory: string): string {
  const functions = parseFunctions(script);
  const declareTable = (name: string, describe: (one: BashFunction) => string | number) =>
    `declare -A ${name}=(${functions.map((one) => `[${one.name}]=${describe(one)}`).join(' ')})`;
  const prelude = [
    `SWEEP=${directory}`,
    declareTable('SWEEP_NAMES', nameFunction),
    declareTable('SWEEP_LINES', ({ outline }) => ('line' in outline ? outline.line : 0)),
    declareTable('SWEEP_WRAPPERS', ({ name }) => (wrappers.test(name) ? 'yes' : '')),
    `source ${directory}/strike.bash`,
  ];
  return functions
    .reduce((text, one) => text.replace(one.text, () => instrumentFunction(one.text)), script)
    .replace(/^main "\$@"$/mu, (main) => [...prelude, main].join('\n'));
}
