// Builds the runbook and the README of a bundle.

import { formatHostState, type Host } from '../../cluster/hosts.ts';
import { getRecoveryName } from '../../plan/addresses.ts';
import type { Plan, Role } from '../../plan/ir.ts';
import { jobs } from '../../plan/jobs.ts';
import { hasDisk } from '../../plan/scripts.ts';
import {
  type Command,
  formatCommand,
  getFirstRecoveryHost,
  listCommands,
} from '../../plan/steps.ts';
import { render } from '../render.ts';
import { buildBackupView } from '../scripts/backup-view.ts';
import type { Templates } from '../templates.ts';
import { code, type Inline, joinSpans, sentence } from './inline.ts';
import { listHostRequirements, listSettingWarnings } from './prerequisites.ts';

export interface RunbookEntry {
  readonly title: string;
  readonly irreversible: string | undefined;
}

/** Maps each script's path to what the runbook says about it. */
export type ScriptSummaries = ReadonlyMap<string, RunbookEntry>;

/** The values shared by RUNBOOK.md and RUNBOOK.html. */
export type RunbookView = ReturnType<typeof buildRunbookView>;

type FindScripts = (host: string, ...roles: readonly Role[]) => readonly Command[];

/** Returns the values that the runbook's templates read. */
export function buildRunbookView(plan: Plan, summaries: ScriptSummaries) {
  const { cluster, quorum } = plan;
  const recovery = { ...plan.recovery, host: getFirstRecoveryHost(plan) };
  const commands = listCommands(plan);
  const index = new Map(commands.map((command) => [`${command.role} ${command.target}`, command]));
  const findScripts: FindScripts = (host, ...roles) =>
    roles.flatMap((role) => index.get(`${role} ${host}`) ?? []);
  const servers = cluster.hosts.filter(({ mode }) => mode === 'server');
  const isTotalLoss = servers.some(({ id, state }) => id === recovery.host && state === 'replaced');
  const beforeIncident = quorum.verdict !== 'lost';
  const common = buildRunbookAndReadmeView(plan);
  return {
    ...common,
    plan: plan.name,
    recovery: recovery.host,
    beforeIncident,
    unit: servers[0]?.service ?? '',
    summary: [
      [quorum.words],
      [
        common.isForAnyServer
          ? `Recovery host: ${recovery.because}`
          : `Recovery host: ${recovery.host} (${recovery.because})`,
      ],
      sentence`Restore source: ${describeEtcdDataSource(plan)}`,
    ],
    hosts: cluster.hosts.map((host) => ({
      id: host.id,
      mode: host.mode,
      addresses: host.addresses.join(', '),
      state: host.state === null ? 'not declared' : formatHostState(host.state),
      ...describeHostOutcome(host, recovery.host, findScripts),
    })),
    hostNotes: cluster.hosts
      .filter(({ notes }) => notes !== null)
      .map(({ id, notes }) => ({ id, lines: splitNotes(notes) })),
    votes: {
      all: servers.length,
      needed: quorum.threshold,
      alive: beforeIncident
        ? `fewer than ${quorum.threshold}`
        : servers.length - quorum.lost.length,
    },
    fencedHosts:
      servers.length === 1
        ? []
        : servers.filter(({ id }) => id !== plan.recovery.host).map(describeFencing),
    caveats: listSettingWarnings(plan),
    logins: groupBySshSession(plan, commands, summaries),
    removals: cluster.hosts.flatMap(({ id }) => listRemovalScripts(id, findScripts)),
    first: commands[0]?.path ?? '',
    cronJobs: listCronJobs(plan),
    backupDirectory: `plan-recovery/${getRecoveryName(plan, recovery.host)}-1/before`,
    oldServices: isTotalLoss ? [] : servers.map(({ service }) => service),
  };
}

/** Renders RUNBOOK.md. */
export function emitRunbook(view: RunbookView, templates: Templates): string {
  return render(templates.runbook, view);
}

export function emitReadme(plan: Plan, templates: Templates): string {
  return render(templates.readme, {
    ...buildRunbookAndReadmeView(plan),
    recovery: plan.recovery.host,
    threshold: plan.quorum.threshold,
    servers: plan.quorum.servers.length,
  });
}

/** Returns the values that the templates of both the runbook and the bundle's README read. */
function buildRunbookAndReadmeView(plan: Plan) {
  const { name, notes, orchestrator, before } = plan.cluster;
  return {
    cluster: name,
    isForAnyServer: plan.recovery.host === null,
    compiler: plan.compiler,
    notes: splitNotes(notes),
    swarm: orchestrator === 'swarm',
    systemd: orchestrator === 'systemd',
    schedule: before.schedule,
    requirements: listHostRequirements(plan),
  };
}

function splitNotes(notes: string | null): readonly Inline[] {
  return notes?.split('\n').map((line) => [line]) ?? [];
}

function describeEtcdDataSource({ recovery: { snapshot } }: Plan): Inline {
  const checksum = snapshot.sha256 === null ? [] : sentence` (SHA-256 ${code(snapshot.sha256)})`;
  const file = [code(snapshot.path ?? ''), ...checksum];
  const localData = "the recovery host's etcd data, up to the last write it knew to be committed";
  switch (snapshot.source) {
    case 'salvage':
      return [localData];
    case 'freshest':
      return snapshot.path === null
        ? [localData]
        : sentence`${localData}, or ${file} if that has a higher revision`;
    case 'saved':
      return sentence`the backup ${file}`;
    case 'raw':
      return sentence`the raw database copy ${file}, which has no built-in checksum`;
  }
}

/** Says what the recovery does with a host, and whether the host is in the cluster afterwards. */
function describeHostOutcome(host: Host, recoveryHost: string, findScripts: FindScripts) {
  if (host.id === recoveryHost) return { outcome: 'recovery host', remains: true };
  const isPlanned = (...roles: readonly Role[]) =>
    findScripts(host.id, ...roles).some(({ when }) => when === 'always');
  const isIntactClient = host.mode === 'client' && hasDisk(host);
  const clientAction = host.state === 'alive' ? 'left running' : 'started';
  const actions = [
    isPlanned('reattach') && 'reattached',
    isPlanned('remove') && 'removed',
    isPlanned('join', 'client-join') && 'joined again',
    isIntactClient && (isPlanned('client-restart') ? 'restarted' : clientAction),
  ].filter(Boolean);
  const isCertain = host.state !== null && host.state !== 'lost';
  return {
    outcome: actions.join(', ') + (isCertain ? '' : ' if it returns with its disk'),
    remains: isIntactClient || isPlanned('reattach', 'join', 'client-join'),
  };
}

/** Tells the operator whether to keep a server off or leave it on during the recovery. */
function describeFencing({ id, addresses, state, zone }: Host): string {
  const name = `${id} (${addresses.join(', ')})${zone === undefined ? '' : ` in ${zone}`}`;
  const fence = 'keep it off or disconnected';
  if (state === null) return `${name}: if it is up, leave it on; otherwise ${fence}`;
  return state === 'alive' ? `${name} is up: leave it on` : `${name} is down: ${fence}`;
}

/** Lists the commands that remove a host and then let a new machine join under its name, for the runbook. */
function listRemovalScripts(id: string, findScripts: FindScripts) {
  const listPaths = (fallback: string, ...roles: readonly Role[]): Inline => {
    const paths = findScripts(id, ...roles).map((command) => code(formatCommand(command)));
    return paths.length === 0 ? [fallback] : joinSpans(paths, ', then ');
  };
  return findScripts(id, 'remove').map((command) => ({
    id,
    remove: formatCommand(command),
    join: listPaths('add it as a new host', 'join', 'client-clear', 'client-join'),
  }));
}

function listCronJobs(plan: Plan) {
  const { cron } = buildBackupView(plan).backup;
  return (['snapshot', 'rehearse'] as const).map((role) => ({
    path: jobs[role].file,
    schedule: cron[role],
  }));
}

/**
 * The runbook shows "Cannot be undone" only for these scripts, because the operator makes a decision before each of
 * them. Repeating the warning for every script would make it easy to overlook.
 */
const pointsOfNoReturn: ReadonlySet<Role> = new Set(['prepare', 'start', 'remove']);

/** Groups consecutive scripts that run on the same host, so that each group is one SSH session. */
function groupBySshSession(plan: Plan, commands: readonly Command[], summaries: ScriptSummaries) {
  const { cluster } = plan;
  const hosts = new Map(cluster.hosts.map((host) => [host.id, host]));
  const groups: { id: string; scripts: Command[] }[] = [];
  for (const script of commands.filter(({ when }) => when === 'always')) {
    if (groups.at(-1)?.id !== script.host) groups.push({ id: script.host, scripts: [] });
    groups.at(-1)?.scripts.push(script);
  }
  return groups.map(({ id, scripts: group }) => ({
    host: id,
    address: hosts.get(id)?.addresses[0] ?? '',
    preparation:
      id === getFirstRecoveryHost(plan)
        ? ''
        : describeActionBeforeLogin(hosts.get(id)?.state ?? null),
    scripts: group.map(({ path, options, role }) => {
      const summary = summaries.get(path);
      if (summary === undefined) throw new Error(`no summary of ${path}`);
      return {
        command: formatCommand({ path, options }),
        title: [summary.title],
        irreversible:
          summary.irreversible && pointsOfNoReturn.has(role) ? [summary.irreversible] : [],
        duration: estimateDuration(role, plan),
      };
    }),
  }));
}

/** Says what the operator must do with a host before logging in to it, such as powering it on. */
function describeActionBeforeLogin(state: Host['state']): string {
  if (state === 'alive') return '';
  if (state === 'replaced') return 'Set up and connect the new machine first. ';
  return 'Power it on or reconnect it first. Skip this if it never returns. ';
}

/** Returns how long a script typically takes, as measured in the test lab. */
function estimateDuration(
  role: Role,
  { cluster, recovery: { tokenWindow, restart } }: Plan,
): string {
  if (role === 'rewrite' && tokenWindow > 0) return `Up to ${tokenWindow + 10} s`;
  if (role === 'prepare') return '5 to 30 s, plus 10 s per GiB';
  // On Swarm, phase 1 has already restored the snapshot.
  if (role === 'restore' && cluster.orchestrator === 'swarm') return 'A few seconds';
  if (role === 'restore') return 'A few seconds, plus 6 s per GiB';
  if (role === 'verify' && restart !== 'none') return '30 s to 2 min, plus any comparison of rows';
  if (role === 'verify') return '5 to 30 s, plus any comparison of rows';
  if (role === 'reattach' || role === 'join') return '20 s to 1 min';
  if (role === 'remove') return 'Up to 2 min per database, plus any comparison of rows';
  if (role === 're-add') return 'Several minutes, plus the time to copy each database';
  return '5 to 30 s';
}
