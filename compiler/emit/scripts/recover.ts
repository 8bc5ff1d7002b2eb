// Emits recover.sh, the one command that an operator runs on each host.

import type { Plan, Script } from '../../plan/ir.ts';
import { render } from '../render.ts';
import type { Templates } from '../templates.ts';
import { getOptionLines, getOptionSyntax } from './header.ts';
import { renderStandalone } from './link.ts';
import type { EmittedFile } from './script.ts';
import { createViewBuilder } from './view.ts';

/**
 * The options that are not copied into the help of recover.sh, because it passes them by itself or describes them in
 * its own header.
 */
const ownOptions =
  /^# +--(all|finish-only|no-verification|skip-rows|ask|quorum-intact|retire|reattach) /u;

type OptionGroup = 'quorum' | 'hosts' | 'databases';

/** The section of the help that lists each role's options. The options of all other roles go under `hosts`. */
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
  // The promote script is not in the ordered list, because recover.sh runs it whenever a node is held. Its options
  // still belong in the help.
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

/**
 * Emits the recover.sh at the top of a pre-incident bundle, which picks a recovery host. The result is the same for
 * each of the bundle's plans.
 */
export function emitTopLevelRecover(plan: Plan, templates: Templates): EmittedFile {
  const { text } = emitRecover(plan, templates);
  const usage = text.slice(text.indexOf('# On a terminal'), text.indexOf('\n\n'));
  const view = { usage, hasOnePlan: hasOnePlan(plan) };
  return toFile(renderStandalone(plan, templates, templates.recoverAny, { view }));
}

/**
 * Groups the scripts' options into the sections of the help. An option goes into the section of the first script that
 * accepts it.
 */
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
 * Lists the scripts that recover.sh runs, in order. Two kinds of unnumbered script are inserted. Client hosts must join
 * a new Swarm, if there is one, before they are started. The recovery host's re-add script runs before verification,
 * and rebuilds the nodes of all hosts.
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
