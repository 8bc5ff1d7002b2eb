// Emits recover.sh, the one command that an operator runs on each host.

import type { Plan, Script } from '../../plan/ir.ts';
import { render } from '../render.ts';
import type { Templates } from '../templates.ts';
import { getOptionLines, getOptionSyntax } from './header.ts';
import { renderStandalone } from './link.ts';
import type { EmittedFile } from './script.ts';
import { createViewBuilder } from './view.ts';

/** Options that recover.sh sets by itself, or describes in its own header. */
const ownOptions = /^# +--(all|no-verification|quorum-intact|retire|reattach) /u;

export function emitRecover(plan: Plan, templates: Templates): EmittedFile {
  const { viewOf } = createViewBuilder(plan);
  const scripts = listRecoveryScripts(plan).map((script) => ({
    ...script,
    text: render(templates.scripts[script.role], viewOf(script)),
  }));
  // recover.sh runs the promote script whenever a node is held, so it has no place in the order.
  const optionLines = [...scripts.map(({ text }) => text), templates.scripts.promote]
    .flatMap(getOptionLines)
    .filter((line) => !ownOptions.test(line));
  const view = {
    name: plan.name,
    hasOnePlan: hasOnePlan(plan),
    optionLines: [...new Map(optionLines.map((line) => [line.split(/ +/u)[1], line])).values()],
    scripts: scripts.map(({ path, role, host, subject, when, text }) =>
      [path, role, host, subject, when, ...getOptionSyntax(text).keys()].join(' '),
    ),
  };
  return toFile(renderStandalone(plan, templates, templates.recover, { view }));
}

/** The recover.sh at the top of a pre-incident bundle, which picks a recovery host. Any of its plans will do. */
export function emitTopLevelRecover(plan: Plan, templates: Templates): EmittedFile {
  const optionLines = getOptionLines(emitRecover(plan, templates).text).filter(
    (line) => !line.includes('--recovery-host'),
  );
  const view = { optionLines, hasOnePlan: hasOnePlan(plan) };
  return toFile(renderStandalone(plan, templates, templates.recoverAny, { view }));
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
