// Emits remote.sh, which runs triage.sh and recover.sh on every host over SSH.

import type { Plan } from '../../plan/ir.ts';
import type { Templates } from '../templates.ts';
import { listOptionsByScript } from './job-options.ts';
import { renderStandaloneScript } from './link.ts';
import { formatOptions, option } from './option.ts';
import { groupRecoverOptions } from './recover-options.ts';
import type { EmittedFile } from './script.ts';
import { buildPlanView } from './view.ts';

const seatOptions = [
  option('--user NAME', 'log in as this user, unless your SSH configuration names the right one'),
  option(
    '--power PROGRAM',
    'switch machines with PROGRAM off HOST, PROGRAM on HOST and PROGRAM new HOST. The first must fail unless the machine is off',
  ),
];

/** These options of recover.sh make sense only on one machine, or remote.sh sets them itself. */
const localFlags = [
  ...['--json', '--incident', '--save-plan', '--plan'],
  ...['--session', '--host', '--address', '--swarm-token-file'],
];

/** remote.sh passes these to every host, and the other options of recover.sh only to the recovery host. */
const commonFlags = ['--yes', '--status', '--verbose', '--wait-factor', '--moved'];

export function emitRemoteScript(plan: Plan, templates: Templates): EmittedFile {
  const passed = groupRecoverOptions(listOptionsByScript(buildPlanView(plan))).map((group) => ({
    ...group,
    options: group.options.filter(({ flag }) => !localFlags.includes(flag)),
  }));
  const groups = [{ title: 'Reaching the hosts', options: seatOptions }, ...passed];
  const flags = passed.flatMap(({ options }) => options.map(({ flag }) => flag));
  const text = renderStandaloneScript(
    plan,
    templates,
    templates.remote,
    groups.flatMap(({ options }) => options),
    {
      view: {
        optionGroups: groups.map(({ title, options }) => ({
          title,
          lines: formatOptions(options),
        })),
      },
      constants: {
        COMMON_FLAGS: commonFlags,
        DECISION_FLAGS: flags.filter((flag) => !commonFlags.includes(flag)),
      },
    },
  );
  return { path: 'remote.sh', mode: 0o755, text };
}
