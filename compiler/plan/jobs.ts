// Lists each kind of script (a job), with its path in a bundle and the host on which it runs. The number in a script's
// name is a phase of pgEdge's recovery guide. The numbers are fixed, so editing the inventory never renames a script.

import type { HostMode } from '../cluster/hosts.ts';
import type { Role } from './ir.ts';

export interface Job {
  /**
   * The script's path. If the field `folder` is `server` or `client`, every host of that kind has a copy in its own
   * folder. Otherwise the bundle has one copy.
   */
  readonly file: string;
  readonly folder: HostMode | null;
  /**
   * Where the script runs. `target` is the host that the script acts on, `server` is any server, and `host` is any
   * host.
   */
  readonly runsOn: 'recovery host' | 'target' | 'server' | 'host';
  /** The only orchestrator that has this script. Unset if both have it. */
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
  // On systemd, Postgres accepts its superuser only from the database's own hosts. This script verifies a database from
  // one of those hosts.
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

/** Returns the short name of a kind of script, such as `prepare` or `backup`. Its template has the same name. */
export function getJobName(role: Role): string {
  return jobs[role].file.replace(/^(?:\w+\/|\d-)|\.sh$/gu, '');
}

/**
 * Returns the host in a script's path: `host-1` for `host-1/1-prepare.sh`. Returns undefined for a path of any other
 * form. bundle.sh recognizes a host's scripts in the same way.
 */
export function getScriptHost(path: string): string | undefined {
  return /^([a-z0-9-]+)\/[1-8]-[a-z-]+\.sh$/u.exec(path)?.[1];
}

/**
 * Returns which kind of script is at this path. Returns undefined for scripts that `jobs` does not list, such as
 * triage.sh and recover.sh.
 */
export function getScriptRole(path: string): Role | undefined {
  return roles.find((role) => getScriptPath(role, getScriptHost(path) ?? '') === path);
}
