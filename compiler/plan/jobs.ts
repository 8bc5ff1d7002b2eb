// Says where each kind of script (a job) is in a bundle, and on which host it runs. The number in a script's name is
// the phase of pgEdge's guide, so editing the inventory never renames a script.

import type { HostMode } from '../cluster/hosts.ts';
import type { Role } from './ir.ts';

export interface Job {
  /** The script's path in the folder of each host of that mode, or in the bundle if `folder` is null. */
  readonly file: string;
  readonly folder: HostMode | null;
  /** `target` is the host that the script acts on. */
  readonly runsOn: 'recovery host' | 'target' | 'server' | 'host';
  /** Set if only one orchestrator has this job. */
  readonly only?: 'swarm' | 'systemd';
}

/** All kinds of script, in the order in which a reviewer reads them. */
export const jobs: Readonly<Record<Role, Job>> = {
  check: { file: 'check.sh', folder: null, runsOn: 'recovery host' },
  prepare: { file: '1-prepare.sh', folder: 'server', runsOn: 'recovery host' },
  restore: { file: '2-restore.sh', folder: 'server', runsOn: 'recovery host' },
  rewrite: { file: '3-rewrite.sh', folder: 'server', runsOn: 'recovery host' },
  start: { file: '4-start.sh', folder: 'server', runsOn: 'recovery host' },
  remove: { file: '5-remove.sh', folder: 'server', runsOn: 'recovery host' },
  reattach: { file: '6-reattach.sh', folder: 'server', runsOn: 'target' },
  join: { file: '6-join.sh', folder: 'server', runsOn: 'target' },
  'client-swarm': { file: '7-enter-swarm.sh', folder: 'client', runsOn: 'target', only: 'swarm' },
  'client-restart': { file: '7-restart.sh', folder: 'client', runsOn: 'target', only: 'systemd' },
  'client-clear': { file: '7-clear.sh', folder: 'client', runsOn: 'target' },
  'client-join': { file: '7-join-client.sh', folder: 'server', runsOn: 'recovery host' },
  clients: { file: '7-start-clients.sh', folder: 'server', runsOn: 'recovery host' },
  verify: { file: '8-verify.sh', folder: 'server', runsOn: 'recovery host' },
  'from-backup': { file: 'rare/from-backup.sh', folder: null, runsOn: 'recovery host' },
  'new-swarm': { file: 'rare/new-swarm.sh', folder: null, runsOn: 'recovery host', only: 'swarm' },
  'new-address': { file: 'rare/new-address.sh', folder: null, runsOn: 'recovery host' },
  snapshot: { file: 'before/backup.sh', folder: null, runsOn: 'server' },
  rehearse: { file: 'before/rehearse.sh', folder: null, runsOn: 'server' },
  'install-timer': { file: 'before/install-timer.sh', folder: null, runsOn: 'server' },
  undo: { file: 'rollback.sh', folder: null, runsOn: 'host' },
  're-add': { file: 'databases/re-add.sh', folder: null, runsOn: 'recovery host' },
  promote: { file: 'databases/promote.sh', folder: null, runsOn: 'host' },
  repair: { file: 'databases/repair.sh', folder: null, runsOn: 'host' },
  // On systemd, Postgres accepts its superuser only from the database's own hosts, so this check has to run there.
  'verify-databases': {
    file: 'databases/verify-databases.sh',
    folder: null,
    runsOn: 'host',
    only: 'systemd',
  },
};

export const roles = Object.keys(jobs) as readonly Role[];

export function getScriptPath(role: Role, host: string): string {
  const { file, folder } = jobs[role];
  return folder === null ? file : `${host}/${file}`;
}

/** Returns a name such as `prepare` or `backup`, which is also that of the job's template. */
export function getJobName(role: Role): string {
  return jobs[role].file.replace(/^(?:\w+\/|\d-)|\.sh$/gu, '');
}

/** Returns the host whose folder has this file, if it is a script. bundle.sh applies the same rule. */
export function getScriptHost(path: string): string | undefined {
  return /^([a-z0-9-]+)\/[1-8]-[a-z-]+\.sh$/u.exec(path)?.[1];
}

/** Returns the role of the script at this path, or undefined if it has none, like triage.sh and recover.sh. */
export function getScriptRole(path: string): Role | undefined {
  return roles.find((role) => getScriptPath(role, getScriptHost(path) ?? '') === path);
}
