// Builds the simulated cluster of a drill, and causes its incident.

import { readFileSync } from 'node:fs';
import type { Host } from '../cluster/hosts.ts';
import { findOldReleaseBackupScript } from '../earlier/bundles.ts';
import { packageRoot } from '../package/root.ts';
import { serializePlan } from '../pipeline/assemble.ts';
import type { Plan } from '../plan/ir.ts';
import type { DrillBundle } from './bundle.ts';
import {
  causeIncident,
  type HostOutcome,
  type Incident,
  prepareCluster,
  type Replica,
  wasPartitioned,
} from './incident.ts';
import type { Situation } from './loss.ts';
import { copyIn, installSimulation } from './sandbox.ts';
import {
  changeWorld,
  listSimulationDirectory,
  readAndClearLines,
  readHost,
  runOnHost,
  runOutsideSimulatedHosts,
} from './world.ts';

/** Returns the bundle's directory on the simulated hosts. As on real hosts, it is under /opt/plan. */
export const getBundleDirectory = ({ cluster }: Plan): string => `/opt/plan/${cluster.name}-drill`;

export const backupFile = '/drill/files/backup.tar';

/**
 * Chooses which hosts fail in a drill. These are the hosts that `--lost` or the inventory declares lost. If there are
 * none, just enough servers fail to lose quorum.
 */
export function chooseIncident(
  { plan, recoveryHost, lost }: Pick<DrillBundle, 'plan' | 'recoveryHost' | 'lost'>,
  situation: Situation,
): Incident {
  const { cluster, quorum } = plan;
  const recovery = { ...plan.recovery, host: recoveryHost };
  const others = cluster.hosts.filter(({ id, mode }) => mode === 'server' && id !== recovery.host);
  // Losing half of the servers is enough to lose quorum. For a partition, more than half must be cut off, so that they
  // keep a quorum of their own.
  const half = (others.length + 1) / 2;
  const majority = others.slice(
    -(situation === 'partition' ? Math.floor(half) + 1 : Math.ceil(half)),
  );
  const victims = lost.length > 0 ? lost : majority.map(({ id }) => id);
  // In the `mixed` situation, every other one of these hosts is destroyed.
  const candidates = quorum.verdict === 'lost' ? quorum.lost : victims;
  const getHostOutcome = (host: Host): HostOutcome => {
    const state =
      quorum.verdict === 'lost'
        ? (host.state ?? 'alive')
        : victims.includes(host.id)
          ? 'lost'
          : 'alive';
    // The `backup` situation must leave a backup as the only way to recover. So every other server is lost too.
    const isLost =
      state === 'lost' ||
      state === 'returning' ||
      (situation === 'backup' && state === 'alive' && others.includes(host));
    if (!isLost) return state;
    const keepsDisk =
      situation === 'mixed'
        ? candidates.indexOf(host.id) % 2 === 0
        : situation === 'return' || situation === 'partition';
    return keepsDisk || host.id === recovery.host ? 'returning' : 'replaced';
  };
  const hosts = cluster.hosts.map((host) => ({
    id: host.id,
    mode: host.mode,
    outcome: getHostOutcome(host),
  }));
  const isRebuilt = hosts.some(({ id, outcome }) => id === recovery.host && outcome === 'replaced');
  const survivors = hosts.filter(({ mode, outcome }) => mode === 'server' && outcome === 'alive');
  const getCondition = (): Incident['condition'] => {
    if (lost.length > 0 && situation === 'destroyed' && survivors.length >= quorum.threshold)
      return 'quorum kept';
    return !isRebuilt && (situation === 'backup' || others.length === 0) ? 'damaged' : 'running';
  };
  return {
    orchestrator: cluster.orchestrator,
    hosts,
    firstHost: recovery.host,
    condition: getCondition(),
    hasRepository: false,
    replica: isRebuilt ? null : placeReplica(hosts, recovery.host, situation),
    rejoin: recovery.rejoin,
  };
}

/**
 * Chooses the hosts for the primary and the replica of database node n1. Normally a lost server has the primary, and
 * the recovery host has the replica. In a partition, the recovery host has the former primary instead. Either way, the
 * recovery host's instance may lack commits.
 */
function placeReplica(
  hosts: Incident['hosts'],
  recoveryHost: string,
  situation: Situation,
): Replica | null {
  const isPartition = situation === 'partition';
  const lost = hosts.find(
    ({ id, mode, outcome }) =>
      mode === 'server' &&
      id !== recoveryHost &&
      (isPartition ? outcome === 'returning' : outcome !== 'alive'),
  );
  if (lost === undefined) return null;
  return isPartition
    ? { hosts: [recoveryHost, lost.id], history: 'partition', isOperatorImpatient: false }
    : { hosts: [lost.id, recoveryHost], history: 'none', isOperatorImpatient: false };
}

/** Builds the simulated cluster, installs the bundle on it, and causes the incident. */
export function setUpDrill({ files, plan }: DrillBundle, incident: Incident): void {
  const directory = getBundleDirectory(plan);
  installSimulation();
  copyIn('/drill/bundle', files);
  // Default each host's state to `alive`. The simulation puts a database node on a client host only if it has a state.
  const hosts = plan.cluster.hosts.map((host) => ({
    ...host,
    state: host.state ?? ('alive' as const),
  }));
  runOutsideSimulatedHosts(
    'cat >/drill/plan.json',
    [],
    serializePlan({
      ...plan,
      cluster: { ...plan.cluster, hosts },
      recovery: { ...plan.recovery, host: incident.firstHost },
    }),
  );
  changeWorld(`source "$WORLD_HOME/drill.bash"; build_drill /drill/plan.json ${directory}`);
  if (incident.orchestrator === 'systemd') installStartGuards();
  prepareCluster(incident);
  changeWorld('write_patroni_configs'); // without quorum, the table of nodes begins with these files
  readAndClearLines('dropped-hosts'); // adding the replica has renumbered the nodes
  if (incident.condition === 'damaged') {
    const earlier = findOldReleaseBackupScript(
      files.map(({ path }) => path),
      incident.firstHost,
    );
    takeBackup(
      `${directory}/${earlier ?? `before/backup.sh --host ${incident.firstHost}`}`,
      incident.firstHost,
    );
  }
  causeIncident(incident);
}

/**
 * Installs the start guard on every simulated server, as set-up.sh does on real servers. The bundle's install-timer
 * script cannot be used here, because it requires backup encryption and a reachable off-host target.
 */
function installStartGuards(): void {
  const source = new URL('templates/functions/04-service/systemd/start-guard.sh', packageRoot);
  runOutsideSimulatedHosts('cat >/drill/start-guard.sh', [], readFileSync(source));
  changeWorld('source "$WORLD_HOME/drill.bash"; install_start_guards /drill/start-guard.sh');
}

/**
 * Takes a backup on a simulated host. Only the archive matters, so the script's exit status is ignored. The later
 * steps, encrypting and copying the archive, may fail in the sandbox.
 */
function takeBackup(command: string, host: string): void {
  const { output } = runOnHost(host, `bash ${command} --apply`);
  const snapshots = listSimulationDirectory(
    `disk/${host}${readHost(host, 'data')}/plan-recovery/snapshots`,
  );
  if (!snapshots.some((name) => name.endsWith('.tar')))
    throw new Error(`the backup has failed:\n${output}`);
  changeWorld(`data_of ${host}; cp -- "$DATA"/plan-recovery/snapshots/*.tar ${backupFile}`);
}

/** Describes the incident to the user at the start of a drill. */
export function describeIncident({
  hosts,
  firstHost,
  condition,
  replica,
}: Incident): readonly string[] {
  const words: Readonly<Record<HostOutcome, string>> = {
    alive: 'is up',
    returning: 'has lost power, and its disk is intact',
    replaced: 'is destroyed. An empty machine with its name is ready to be powered on',
    gone: 'is destroyed, and will not be replaced',
  };
  const describeFirst = (outcome: HostOutcome) => {
    if (condition === 'damaged')
      return `is up, but its etcd data is corrupt. Its last backup is ${backupFile}`;
    return outcome === 'replaced'
      ? 'is a new machine, with the saved files that the inventory names'
      : words.alive;
  };
  const survivors = hosts.filter(({ outcome }) => outcome === 'alive').map(({ id }) => id);
  return [
    wasPartitioned({ replica })
      ? `Quorum is lost. A network partition cut off ${survivors.join(', ')}, and the other hosts ran on for some minutes. Now:`
      : `Quorum is ${condition === 'quorum kept' ? 'intact' : 'lost'}. All of this happened at the same moment:`,
    ...hosts.map(
      ({ id, outcome }) => `  ${id} ${id === firstHost ? describeFirst(outcome) : words[outcome]}`,
    ),
    `The cluster runs one sample database, app.${replica === null ? '' : `\nIts node n1 had its primary on ${replica.hosts[0]}, and ${wasPartitioned({ replica }) ? 'had' : 'has'} a replica on ${replica.hosts[1]}.`}`,
  ];
}
