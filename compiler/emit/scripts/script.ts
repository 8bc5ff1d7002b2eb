// Generates the scripts that plan.json lists, as standalone bash. The same plan.json always gives the same bytes.

import type { Host } from '../../cluster/hosts.ts';
import type { Plan, Role, Script } from '../../plan/ir.ts';
import { getScriptPath, type Job, jobs } from '../../plan/jobs.ts';
import { getPrintedTitle } from '../../plan/parts.ts';
import { memoize } from '../../text/memoize.ts';
import { collectChanges } from '../changes/collect.ts';
import { describeIrreversible, formatChangeList, formatChangeTable } from '../changes/list.ts';
import type { Constants } from '../changes/scope.ts';
import { render } from '../render.ts';
import type { Templates } from '../templates.ts';
import {
  declareConstants,
  getClusterConstants,
  getHostArrayConstants,
  getHostConstants,
  getRecoveryConstants,
} from './constants.ts';
import { splitTemplate } from './header.ts';
import { listIrreversibleEffects } from './irreversible.ts';
import { apply, commonOptions, listOptionsByScript, planFlags } from './job-options.ts';
import { resolveDependencies } from './link.ts';
import { formatOptions, getOptionSyntax } from './option.ts';
import { buildPlanView } from './view.ts';

/** A file of the bundle. `mode` is octal, such as 0o755. */
export interface EmittedFile {
  readonly path: string;
  readonly mode: number;
  readonly text: string;
  /** For the script of a job: what it does that cannot be undone, or an empty string. */
  readonly irreversible?: string;
}

export type ScriptEmitter = ReturnType<typeof createScriptEmitter>;

/**
 * Returns the functions that generate a bundle's scripts. Each script consists of its template, the library functions
 * and constants that it uses, and the shared runtime.
 */
export function createScriptEmitter(plan: Plan, templates: Templates) {
  const getRuntime = (role: string) => templates.runtimes[role === 'check' ? 'check' : 'apply'];
  const view = buildPlanView(plan);
  const library = templates.library[plan.cluster.orchestrator];
  const preamble = render(templates.preamble, view).trimEnd();
  const optionsOf = listOptionsByScript(view);
  const irreversibleOf = listIrreversibleEffects(view);
  const hosts = new Map(plan.cluster.hosts.map((host) => [host.id, host]));
  const servers = plan.cluster.hosts.filter(({ mode }) => mode === 'server');
  const clusterConstants = getClusterConstants(plan);
  const allHosts = getHostArrayConstants(plan, plan.cluster.hosts);

  /**
   * Finds the library functions that a kind of script needs. They are the same on every host, so the result is cached.
   */
  const link = memoize((role) =>
    resolveDependencies(
      library,
      templates.scripts[role as Role],
      { ...view, host: { id: 'HOST' } },
      getRuntime(role),
    ),
  );

  function getConstants({ path, role, host: id }: Script): Constants {
    const host = hosts.get(id ?? '');
    return {
      SCRIPT: path,
      JOB: role,
      PART: getPrintedTitle(role, view.repairsRows),
      NEXT: describeNextStep(role, id ?? ''),
      ...(host && getHostConstants(plan, host)),
      ...(host && jobs[role].runsOn === 'recovery host' && getRecoveryConstants(plan, host)),
      ...clusterConstants,
      // A client host's scripts list only the servers and that host. Listing all hosts in every script would make the
      // bundle grow with the square of the number of hosts.
      ...(host?.mode === 'client' ? getHostArrayConstants(plan, [...servers, host]) : allHosts),
    };
  }

  function emit(script: Script): EmittedFile {
    const { path, role } = script;
    const host = hosts.get(script.host ?? '');
    const { functions, contents, variables, changing } = link(role);
    const rendered = render(templates.scripts[role], { ...view, host: { id: script.host } });
    const parts = splitTemplate(rendered);
    const constants = getConstants(script);
    const changes = collectChanges({ main: parts.main, library: changing, constants });
    const irreversible = irreversibleOf[role] ?? describeIrreversible(changes);
    const isReadOnly = role === 'check';
    const options = [...(isReadOnly ? [] : [apply]), ...optionsOf[role], ...commonOptions];
    const declared = {
      OPTION_SYNTAX: getOptionSyntax(options),
      PLAN_FLAGS: planFlags,
      CHANGES: formatChangeTable(changes),
      IRREVERSIBLE: irreversible,
    };
    const text = render(templates.script, {
      ...view,
      ...parts,
      script: path,
      where: describeWhereToRun(jobs[role], host),
      dataDirectory: host?.dataDirectory ?? "the host's data directory",
      irreversible,
      options: formatOptions(options),
      changes: formatChangeList(changes),
      preamble,
      constants: declareConstants({ ...constants, ...declared }, variables),
      contents,
      functions,
      runtime: getRuntime(role),
      isReadOnly,
    });
    return { path, mode: 0o755, text, irreversible };
  }

  /** Lists the changes that a kind of script can make on any host, with variables in place of host-specific values. */
  function listChanges(role: Role) {
    const { main } = splitTemplate(
      render(templates.scripts[role], { ...view, host: { id: 'HOST' } }),
    );
    return collectChanges({ main, library: link(role).changing, constants: clusterConstants });
  }

  return { emit, getConstants, listChanges };
}

function describeWhereToRun({ runsOn }: Job, host: Host | undefined): string {
  if (host === undefined) return runsOn === 'recovery host' ? 'the recovery host' : `any ${runsOn}`;
  const name = `${host.id} (${host.addresses[0]})`;
  return runsOn === 'recovery host' ? `${name}, if that is the recovery host` : name;
}

/** Returns the advice on what to do next, which a script prints as its last line. */
function describeNextStep(role: Role, host: string): string {
  const advice: Partial<Readonly<Record<Role, string>>> = {
    prepare: getScriptPath('restore', host),
    restore: getScriptPath('rewrite', host),
    rewrite: getScriptPath('start', host),
    verify:
      'take a backup now (see before/), and keep plan-recovery/ until you no longer need the old data',
    're-add': 'run bash recover.sh to verify again',
    'verify-databases': 'run bash recover.sh on the recovery host',
    'client-swarm': 'run bash recover.sh on the recovery host',
    snapshot: 'keep a copy of the backup outside this cluster',
    rehearse: 'nothing',
    'install-timer': 'do the same on every other server; systemctl list-timers shows the schedule',
    undo: 'start the old cluster, or start a new recovery with bash recover.sh',
  };
  return advice[role] ?? 'continue with bash recover.sh';
}
