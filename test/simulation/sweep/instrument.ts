// Makes every subshell and program of a script a site that strike.bash can fail. No line moves.

import { createHash } from 'node:crypto';
import { readdirSync } from 'node:fs';
import { join } from 'node:path';
import { forEachChild, parse, type SyntaxNode } from 'unbash';
import { type BashFunction, parseFunctions } from '../../../compiler/bash/functions.ts';

/** They only pass a command on, so its call site is that of their caller. */
const wrappers =
  /^(jq_\w+|sql_\w+|run|with_timeout|retry_once|is_true|has_match|is_successful|get_output_allowing_failure|take_lock|(etcd_)?http_request|api_(request|get)|etcdctl_\w+|read_etcd|docker_(once|retry)|systemctl|get_unit_property|probe_port|is_listening)$/u;

/** Every program of the fake machines, except those that strike.bash leaves alone. */
const programs = new Set(
  readdirSync(join(process.env.WORLD_SUITE ?? '', 'bin')).filter(
    (name) => !/^(sleep|true|sh|env)$/u.test(name),
  ),
);

/** The code of each site in the scripts that have been instrumented, by the site's place. */
export const existingSites = new Map<string, string>();

/** The same in every script that has the function. Scripts and orchestrators can each have their own function of a name. */
function nameFunction({ name, text }: BashFunction): string {
  const digest = createHash('sha256').update(text.replace(/\d|'[^'\n]*'/gu, ''));
  return `${name}.${digest.digest('hex').slice(0, 4)}`;
}

/** A subshell that only runs programs or a pipeline fails when they do, and so is no site of its own. */
function hasOwnWork(node: SyntaxNode): boolean {
  if (node.type === 'Script')
    return node.commands.length > 1 || node.commands.some(({ command }) => hasOwnWork(command));
  if (node.type !== 'Command') return node.type !== 'Pipeline';
  const name = node.name?.text ?? '';
  return name.includes('_') ? !/^(jq|sql)_/u.test(name) : /^("|echo|printf)/u.test(name);
}

/** Whether a command starts a program, itself or through wrappers. If it calls another function, the sites are there. */
function startsProgram(words: readonly string[], functions: ReadonlySet<string>): boolean {
  const [name = ''] = words;
  if (words.some((word) => functions.has(word) && !wrappers.test(word))) return false;
  if (wrappers.test(name)) return !name.startsWith('sql_');
  return programs.has(name.replaceAll("'", '')) || name.startsWith('"$');
}

/** Names each site by its function, line and column. A program finds that name in SWEEP_SITE. */
function instrumentFunction(one: BashFunction, functions: ReadonlySet<string>): string {
  const source = one.text;
  const insertions: [offset: number, text: string][] = [];
  const register = ({ pos }: SyntaxNode, kind: string) => {
    const lines = source.slice(0, pos).split('\n');
    const site = `${nameFunction(one)}+${lines.length}:${lines.at(-1)?.length}${kind}`;
    existingSites.set(site, source.split('\n')[lines.length - 1]?.trim() ?? '');
    return site;
  };
  const begin = (node: SyntaxNode, flag = '') =>
    ` sweep_subshell ${register(node, '-subshell')} ${flag}; `;
  const visit = (node: SyntaxNode) => {
    if (node.type === 'CommandExpansion' || node.type === 'ArithmeticCommandExpansion') {
      if (node.script !== undefined && hasOwnWork(node.script))
        insertions.push([node.pos + 2, begin(node, 'has-output')]);
    } else if (node.type === 'Subshell') {
      insertions.push([node.pos + 1, begin(node)]);
    } else if (node.type === 'Pipeline' && node.commands.length > 1) {
      for (const stage of node.commands.filter(hasOwnWork))
        insertions.push([stage.pos, `{${begin(stage, 'has-output')}`], [stage.end, '; }']);
    } else if (node.type === 'Command' && node.name !== undefined && !wrappers.test(one.name)) {
      const words = [node.name, ...node.args].map(({ text }) => text);
      if (startsProgram(words, functions))
        insertions.push([node.pos, `SWEEP_SITE=${register(node, '')} `]);
    }
    forEachChild(node, visit);
  };
  visit(parse(source));
  // What was found later at the same offset is further inside, and so is inserted first.
  return insertions
    .reverse()
    .sort(([a], [b]) => b - a)
    .reduce((text, [at, added]) => text.slice(0, at) + added + text.slice(at), source);
}

const instrumented = new Map<string, string>();

/** `directory` is where strike.bash is, and where it keeps its files. */
export function instrument(script: string, directory: string): string {
  const functions = parseFunctions(script);
  const names = new Set(functions.map(({ name }) => name));
  const convert = (one: BashFunction) => {
    const text = instrumented.get(one.text) ?? instrumentFunction(one, names);
    instrumented.set(one.text, text);
    return text;
  };
  return functions
    .reduce((text, one) => text.replace(one.text, () => convert(one)), script)
    .replace(
      /^main "\$@"$/mu,
      (main) => `SWEEP=${directory}; source ${directory}/strike.bash\n${main}`,
    );
}
