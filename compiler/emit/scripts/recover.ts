// Emits recover.sh, the one command that an operator runs on each host.

import type { Plan, Script } from '../../plan/ir.ts';
import { render } from '../render.ts';
import type { Templates } from '../templates.ts';
import { getOptionLines, getOptionSyntax } from './header.ts';
import { renderStandalone } from './link.ts';
import type { EmittedFile } from './script.ts';
import { createViewBuilder } from './view.ts';

/** Options that recover.sh sets by itself, or describes in its own header. */
const ownOptions =
  /^# +--(all|finish-only|no-verification|skip-rows|ask|quorum-intact|retire|reattach) /u;

type OptionGroup = 'quorum' | 'hosts' | 'databases';

/** The options of any other script are about hosts. */
const optionGroups: Partial<Record<Script['role'], OptionGroup>> = {
  prepare: 'quorum',
  remove: 'databases',
  're-add': 'databases',
  verify: 'databases',
  promote: 'databases',
};

export function emitRecover(plan: Plan, templates: Templates): EmittedFile {
  const { viewOf } = createViewBuilder(plan);
  const scripts = listRecoveryScripts(plan).map((script) => ({
    ...script,
    text: render(templates.scripts[script.role], viewOf(script)),
  }));
  // recover.sh runs the promote script whenever a node is held, so it has no place in the order.
  const promote = { role: 'promote', text: templates.scripts.promote } as const;
  const view = {
    name: plan.name,
    hasOnePlan: hasOnePlan(plan),
    options: groupOptions([...scripts, promote]),
    scripts: scripts.map(({ path, role, host, subject, when, text }) =>
      [path, role, host, subject, when, ...getOptionSyntax(text).keys()].join(' '),
    ),
  };
  return toFile(renderStandalone(plan, templates, templates.recover, { view }));
}

/** The recover.sh at the top of a pre-incident bundle, which picks a recovery host. Any of its plans will do. */
export function emitTopLevelRecover(plan: Plan, templates: Templates): EmittedFile {
  const { text } = emitRecover(plan, templates);
  const usage = text.slice(text.indexOf('# On a terminal'), text.indexOf('\n\n'));
  const view = { usage, hasOnePlan: hasOnePlan(plan) };
  return toFile(renderStandalone(plan, templates, templates.recoverAny, { view }));
}

/** Sorts the options of the scripts under the headings of the help, by the first script that takes each. */
function groupOptions(scripts: readonly { role: Script['role']; text: string }[]) {
  const groups: Record<OptionGroup, string[]> = { quorum: [], hosts: [], databases: [] };
  const seen = new Set<string | undefined>();
  for (const { role, text } of scripts) {
    for (const line of getOptionLines(text)) {
      const flag = line.split(/ +/u)[1];
      if (!seen.has(flag) && !ownOptions.test(line))
        groups[optionGroups[role] ?? 'hosts'].push(line);
      seen.add(flag);
    }
  }
  return groups;
}

function hasOnePlan({ recovery }: Plan): boolean {
  return recovery.chosen !== 'each';
}

function toFile(text: string): EmittedFile {
  return { path: 'recover.sh', mode: 0o755, text };
}

/**
 * In order of execution. If the Swarm turns out to be new, client hosts enter it before they are started. The re-add
 * script of the recovery host does the work of all the others.
 */
function listRecoveryScripts({ scripts }: Plan): readonly Script[] {
  const unnumbered = scripts.filter(({ order }) => order === null);
  const before: Partial<Record<Script['role'], readonly Script[]>> = {
    clients: unnumbered.filter(({ role }) => role === 'client-swarm'),
    verify: unnumbered.filter(({ role, host, subject }) => role === 're-add' && subject === host),
  };
  return scripts
    .filter(({ order }) => order !== null)
    .flatMap((script) => [...(before[script.role] ?? []), script]);
}
