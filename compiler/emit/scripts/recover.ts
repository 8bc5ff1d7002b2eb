// Emits recover.sh, the one command that an operator runs on each host.

import type { Plan, Role } from '../../plan/ir.ts';
import { getScriptPath, jobs } from '../../plan/jobs.ts';
import type { Templates } from '../templates.ts';
import { listOptionsByScript, planFlags } from './job-options.ts';
import { renderStandaloneScript } from './link.ts';
import { formatOptions } from './option.ts';
import { groupRecoverOptions } from './recover-options.ts';
import type { EmittedFile } from './script.ts';
import { buildPlanView } from './view.ts';

/** The scripts that recover.sh can run as steps of a recovery. */
const rolesToRun: readonly Role[] = [
  'prepare',
  'restore',
  'rewrite',
  'start',
  'reattach',
  'client-restart',
  'remove',
  'join',
  'client-swarm',
  'client-clear',
  'client-join',
  'clients',
  're-add',
  'verify',
  'verify-databases',
];

export function emitRecoverScript(plan: Plan, templates: Templates): EmittedFile {
  const { orchestrator } = plan.cluster;
  const optionsOf = listOptionsByScript(buildPlanView(plan));
  const groups = groupRecoverOptions(optionsOf);
  const view = {
    optionGroups: groups.map(({ title, options }) => ({ title, lines: formatOptions(options) })),
    jobs: rolesToRun
      .filter((role) => (jobs[role].only ?? orchestrator) === orchestrator)
      .map((role) => {
        const place = jobs[role].runsOn.replace(' ', '-');
        const flags = optionsOf[role].map(({ flag }) => flag);
        return { role, row: [getScriptPath(role, 'HOST'), place, ...flags].join(' ') };
      }),
    steps: plan.steps.map(({ role, target, when }) => `${role} ${target ?? '-'} ${when}`),
  };
  const options = groups.flatMap((group) => group.options);
  return {
    path: 'recover.sh',
    mode: 0o755,
    text: renderStandaloneScript(plan, templates, templates.recover, options, {
      view,
      constants: { PLAN_FLAGS: planFlags },
    }),
  };
}
