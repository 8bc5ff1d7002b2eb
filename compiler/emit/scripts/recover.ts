// Plan -> recover.sh: one command for each log-in.

import type { Host } from '../../cluster/hosts.ts';
import type { Plan } from '../../plan/ir.ts';
import { render } from '../render.ts';
import type { Templates } from '../templates.ts';
import { functionsIn } from './functions.ts';
import type { EmittedFile } from './script.ts';
import { createViewBuilder } from './view.ts';

/** recover.sh of a plan. The same plan gives the same bytes. */
export function emitRecover(plan: Plan, templates: Templates): EmittedFile {
  const { viewOf, constantsOf } = createViewBuilder(plan);
  const [first] = plan.scripts;
  if (first === undefined) throw new Error('a plan without scripts');
  const removals = new Map(
    plan.scripts
      .filter(({ role, when }) => role === 'remove' && when === 'if-needed')
      .map(({ subject, path }) => [subject, path]),
  );
  const addresses = new Map(plan.cluster.hosts.map((host) => [host.id, host.addresses[0]]));
  const view = {
    ...viewOf(first),
    name: plan.name,
    start: render(templates.start, viewOf(first)).trimEnd(),
    hosts: plan.cluster.hosts.map(whichHost),
    scripts: plan.scripts
      .filter(({ when }) => when === 'always')
      .map((script) => {
        const options = constantsOf(script).find(({ name }) => name === 'OPTIONS')?.text ?? '';
        const removal = removals.get(script.host) ?? '-';
        return [script.path, script.host, addresses.get(script.host), removal, options]
          .join(' ')
          .trim();
      }),
    functions: '',
  };
  const functions = functionsIn(templates.functions, render(templates.recover, view));
  const text = render(templates.recover, {
    ...view,
    functions: functions.map((each) => each.text).join('\n\n'),
  });
  return { path: 'recover.sh', mode: 0o755, text };
}

/** `HOST KEY...`, by which find_host knows a machine: its machine id, or else its addresses. */
export function whichHost({ id, machineId, addresses }: Host): string {
  return [id, ...(machineId === null ? addresses : [machineId])].join(' ');
}
