// Checks the safety rules that every simulated recovery must obey, whatever goes wrong.

import type { Incident } from './incident.ts';
import { findShellError } from './shell-errors.ts';
import {
  listSimulationDirectory,
  type Result,
  readAndClearLines,
  readHost,
  readLines,
  readWorld,
} from './world.ts';

/** Thrown if a recovery breaks a safety rule, as opposed to an error in the simulation itself. */
export class Finding extends Error {}

/**
 * Throws if the simulation has recorded a safety violation:
 * - split brain
 * - a script has moved data that was in use
 * - a script has stopped a voting member that quorum needed
 * The last violation is excused if the test has injected faults (`wasDisturbed`). Such a fault can stop another member
 * just after the script has checked quorum.
 */
export function checkNoSafetyViolation(wasDisturbed: boolean): void {
  const [violation] = ['unsupported', 'violations']
    .flatMap(readAndClearLines)
    .filter((line) => !(wasDisturbed && line.startsWith('a voter that the quorum needs')));
  if (violation !== undefined) throw new Finding(violation);
}

/** Throws if a secret appears in a script's output or on a command line. */
export function checkNoSecretLeaked({ output, calls }: Result): void {
  const leak = [...output.split('\n'), ...calls.map(({ command }) => command)].find((text) =>
    /secret-of-|PRIVATE KEY|database-secret|0s3cr3t|43fd95d275b5d48a/u.test(text),
  );
  if (leak !== undefined) throw new Finding(`a secret is visible: ${leak}`);
}

export function checkNoShellErrors(output: string): void {
  const error = findShellError(output) ?? /^jq: error.*/mu.exec(output)?.[0];
  if (error !== undefined) throw new Finding(`a script has a bug: ${error}`);
}

/**
 * Throws if a script refused to run, but had already changed something. Changes to the scripts' own working files in
 * plan-recovery/ do not count.
 */
export function checkRefusalChangedNothing({ status, calls }: Result): void {
  if (![64, 69, 77, 78].includes(status)) return;
  // recover.sh runs several scripts, and the earlier ones may have made changes legitimately. So check only the last
  // script, which is the one that refused. Its calls begin at the last `flock`, because each script first takes a lock.
  const start = calls.findLastIndex(({ command }) => command.startsWith('flock --timeout 10 '));
  const change = calls
    .slice(Math.max(start, 0))
    .find(({ isChange, command }) => isChange && !changesOnlyWorkingCopies(command));
  if (change !== undefined)
    throw new Finding(`refused with status ${status} after a change: ${change.command}`);
}

/** Whether a command only creates a directory, or only changes the scripts' own working files in plan-recovery/. */
function changesOnlyWorkingCopies(command: string): boolean {
  if (command.startsWith('mv ')) return /-- plan-recovery\/\S+ plan-recovery\//u.test(command);
  return /^(?:mkdir |(?:rm|cp|chown|chmod|etcd|etcdutl) .*plan-recovery\/)/u.test(command);
}

/** Returns the simulation's name for the current etcd cluster. The cluster from before the incident is `old`. */
function getCurrentEtcdCluster(): string {
  return readWorld('state/current') || 'old';
}

/** Throws unless the original cluster has a leader. Call this when a script reports that quorum is not lost. */
export function checkOldClusterHasLeader({ hosts }: Incident): void {
  if (!hosts.some(({ id }) => readHost(id, 'cp') === 'intact')) {
    throw new Finding(
      'the script says that quorum is not lost, but the original cluster has no leader',
    );
  }
}

/** Throws if work remains, although the scripts have reported the recovery as finished. */
export function checkNoWorkRemains(incident: Incident, recoveryHost: string): void {
  const problems = listUnfinishedWork(incident, recoveryHost);
  if (problems.length > 0) throw new Finding(`"finished", but ${problems.join('; ')}`);
}

/**
 * Returns a copy of the incident in which every host that the operator has retired is marked as `gone`. The operator
 * may retire a host although a replacement machine is available. The unused machine must not count as unfinished work.
 */
export function markRetiredHostsGone(incident: Incident): Incident {
  const isRetired = (id: string) =>
    readWorld(`state/keys/${getCurrentEtcdCluster()}/plan-recovery%retired%${id}`) !== '';
  const hosts = incident.hosts.map((host) =>
    isRetired(host.id) ? { ...host, outcome: 'gone' as const } : host,
  );
  return { ...incident, hosts };
}

export const isServing = (host: string): boolean =>
  ['serving', 'intact'].includes(readHost(host, 'cp'));

export function listUnfinishedWork(
  { hosts, orchestrator, hasRepository }: Incident,
  recoveryHost: string,
): readonly string[] {
  const correctedInventory = readWorld(
    `disk/${recoveryHost}${readHost(recoveryHost, 'data')}/plan-recovery/inventory.json`,
  );
  const cluster = getCurrentEtcdCluster();
  const members = readLines(`state/members/${cluster}`).map((line) => line.split('|')[2]);
  const removalRecord = readWorld(`state/keys/${cluster}/plan-recovery%removed%app`);
  const problems: string[] = [];
  for (const { id, mode, outcome, newAddress } of hosts) {
    if (readWorld(`state/record/${id}`) === '') {
      if (outcome !== 'gone') problems.push(`${id} has been removed, and is not back`);
      if (members.includes(id)) problems.push(`${id} is removed but still votes`);
      continue;
    }
    if (removalRecord.includes(`"${id}":{`)) problems.push(`${id} lacks its database instances`);
    if (!isServing(id)) problems.push(`the Control Plane of ${id} is not serving`);
    if (newAddress !== undefined && !correctedInventory.includes(`"${newAddress}"`)) {
      problems.push(`the corrected inventory lacks the address of ${id}`);
    }
    if (mode === 'server' && !members.includes(id)) problems.push(`${id} does not vote`);
    // On Swarm, a server may keep the recovery's temporary settings if there are just two voting members. Removing the
    // settings restarts the server, which would lose quorum.
    if (orchestrator === 'systemd' || members.length !== 2) {
      if (hasLeftoverRecoverySettings(id))
        problems.push(`${id} still has temporary settings of the recovery`);
    }
  }
  if (hasRepository && readWorld('state/database/app.json') === '')
    problems.push('the database has not been restored');
  if (
    listSimulationDirectory('state/node').some(
      (node) => readWorld(`state/node/${node}/mark`) !== '',
    )
  ) {
    problems.push('a Swarm node still has the in-progress label of the recovery');
  }
  return problems;
}

function hasLeftoverRecoverySettings(host: string): boolean {
  const service = readHost(host, 'service');
  return [
    ...['env', 'labels', 'mounts', 'delay'].flatMap((name) =>
      readLines(`state/service/${service}/${name}`),
    ),
    ...listSimulationDirectory(`disk/${host}/etc/systemd/system/${service}.d`),
    ...listSimulationDirectory(`disk/${host}${readHost(host, 'data')}/plan-recovery`),
  ].some((setting) => /plan.recovery|MODE=server|^1s$|^in-progress$/u.test(setting));
}

interface Write {
  readonly id: string;
  readonly cluster: string;
  readonly revision: number;
  readonly holders: readonly string[];
}

function readAcknowledgedWrites(): readonly Write[] {
  return readLines('acknowledged').map((line) => {
    const [id = '', cluster = '', revision, ...holders] = line.split(' ');
    return { id, cluster, revision: Number(revision), holders };
  });
}

/**
 * Lists the acknowledged etcd writes whose loss the operator knows about. Either the script has announced the loss, or
 * the operator has accepted it with an option.
 */
export function findReportedLosses(commandLine: string, { output }: Result): readonly string[] {
  const revisionIn = (pattern: RegExp) => Number(pattern.exec(output)?.[1] ?? Infinity);
  const backupRevision = revisionIn(/^Data loss: every .* after revision (\d+)/mu);
  const ownDataRevision = revisionIn(/^At risk: any change after revision (\d+)/mu);
  const isLost = (host: string) =>
    readHost(host, 'state') !== 'alive' || readHost(host, 'power') === 'off';
  return readAcknowledgedWrites()
    .filter(
      ({ cluster, revision, holders }) =>
        revision > backupRevision ||
        (revision > ownDataRevision && holders.every(isLost)) ||
        (cluster === 'old' && output.includes('Data loss: whatever the old cluster accepted')) ||
        (cluster !== 'old' && commandLine.includes('--drop-writes-since-restore')),
    )
    .map(({ id }) => id);
}

/** Lists the acknowledged etcd writes that are missing from any running server. */
export function listLostWrites({ hosts }: Incident): readonly Write[] {
  const copies = hosts
    .filter(({ id, mode }) => mode === 'server' && isServing(id))
    .map(({ id }) => readWorld(`disk/${id}${readHost(id, 'data')}/etcd/member/snap/db`))
    .map((database) => /^writes=(.*)/mu.exec(database)?.[1]?.split(' ') ?? []);
  return readAcknowledgedWrites().filter(({ id }) => copies.some((kept) => !kept.includes(id)));
}

/** Throws if an acknowledged etcd write was lost without the operator being told. */
export function checkLostWritesWereReported(
  incident: Incident,
  reportedLosses: ReadonlySet<string>,
): void {
  const lost = listLostWrites(incident).find(({ id }) => !reportedLosses.has(id));
  if (lost !== undefined) {
    throw new Finding(
      `revision ${lost.revision}, held by ${lost.holders.join(', ')}, was lost without a report`,
    );
  }
}
