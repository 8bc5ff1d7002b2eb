// Builds the cluster of a drill, and takes its quorum away.

import { serializePlan } from '../bundle/bundle.ts';
import type { Host } from '../cluster/hosts.ts';
import type { Plan } from '../plan/ir.ts';
import type { DrillBundle } from './bundle.ts';
import { causeIncident, type Fate, type Incident, prepareCluster } from './incident.ts';
import { copyIn, installWorld } from './sandbox.ts';
import {
  changeWorld,
  drainLines,
  listWorld,
  readHost,
  runBesideWorld,
  runOnHost,
} from './world.ts';

export type Situation = 'return' | 'destroyed' | 'backup';

/** Every host has the bundle here, as after `plan pack`. */
export const getBundleDirectory = ({ cluster }: Plan): string => `/opt/plan/${cluster.name}-drill`;

/** A bundle from before the incident has a folder for each recovery host. */
export const getPlanFolder = ({ quorum, recovery }: Plan): string =>
  quorum.verdict === 'lost' ? '' : `${recovery.host}/`;

export const backupFile = '/drill/files/backup.tar';

/** Loses the hosts that `--lost` or the inventory names, or else just enough servers. */
export function chooseIncident(
  { cluster, recovery, quorum }: Plan,
  situation: Situation,
  lost: readonly string[],
): Incident {
  const others = cluster.hosts.filter(({ id, mode }) => mode === 'server' && id !== recovery.host);
  const majority = others.slice(-Math.ceil((others.length + 1) / 2));
  const victims = lost.length > 0 ? lost : majority.map(({ id }) => id);
  const getFate = (host: Host): Fate => {
    const state =
      quorum.verdict === 'lost'
        ? (host.state ?? 'alive')
        : victims.includes(host.id)
          ? 'lost'
          : 'alive';
    // In the `backup` situation, all other servers are lost too, because the operator could otherwise recover from one
    // of them without a backup.
    const isLost =
      state === 'lost' ||
      state === 'returning' ||
      (situation === 'backup' && state === 'alive' && others.includes(host));
    if (!isLost) return state;
    return situation === 'return' || host.id === recovery.host ? 'returning' : 'replaced';
  };
  const hosts = cluster.hosts.map((host) => ({
    id: host.id,
    mode: host.mode,
    fate: getFate(host),
  }));
  const isRebuilt = hosts.some(({ id, fate }) => id === recovery.host && fate === 'replaced');
  const primary = hosts.find(
    ({ id, mode, fate }) => mode === 'server' && fate !== 'alive' && id !== recovery.host,
  );
  return {
    orchestrator: cluster.orchestrator,
    hosts,
    firstHost: recovery.host,
    condition:
      !isRebuilt && (situation === 'backup' || others.length === 0) ? 'damaged' : 'running',
    hasRepository: false,
    replica:
      primary === undefined || isRebuilt
        ? null
        : { hosts: [primary.id, recovery.host], history: 'none', isOperatorImpatient: false },
    rejoin: recovery.rejoin,
  };
}

export function stageDrill({ files, plan }: DrillBundle, incident: Incident): void {
  const directory = getBundleDirectory(plan);
  installWorld();
  copyIn('/drill/bundle', files);
  // The simulation puts database nodes only on client hosts whose state is `alive`, so a host without a state gets that
  // one.
  const hosts = plan.cluster.hosts.map((host) => ({
    ...host,
    state: host.state ?? ('alive' as const),
  }));
  runBesideWorld(
    'cat >/drill/plan.json',
    [],
    serializePlan({ ...plan, cluster: { ...plan.cluster, hosts } }),
  );
  changeWorld(`source "$WORLD_HOME/drill.bash"; build_drill /drill/plan.json ${directory}`);
  prepareCluster(incident);
  drainLines('dropped-hosts'); // adding the replica has renumbered the nodes
  if (incident.condition === 'damaged')
    takeBackup(`${directory}/${getPlanFolder(plan)}`, incident.firstHost);
  causeIncident(incident);
}

/**
 * Takes a backup on a simulated host. The script's exit status is ignored, because encrypting or copying the archive
 * may fail in the sandbox, after the archive is complete.
 */
function takeBackup(directory: string, host: string): void {
  const { output } = runOnHost(host, `bash ${directory}before/snapshot-on-${host}.sh --apply`);
  const snapshots = listWorld(`disk/${host}${readHost(host, 'data')}/plan-recovery/snapshots`);
  if (!snapshots.some((name) => name.endsWith('.tar')))
    throw new Error(`the backup has failed:\n${output}`);
  changeWorld(`data_of ${host}; cp -- "$DATA"/plan-recovery/snapshots/*.tar ${backupFile}`);
}

/** What the operator knows when they log in. */
export function describeIncident({
  hosts,
  firstHost,
  condition,
  replica,
}: Incident): readonly string[] {
  const words: Readonly<Record<Fate, string>> = {
    alive: 'is up',
    returning: 'has lost power, and its disk is intact',
    replaced: 'is destroyed. An empty machine with its name is ready to be powered on',
    gone: 'is destroyed, and will not be replaced',
  };
  const describeFirst = (fate: Fate) => {
    if (condition === 'damaged')
      return `is up, but its etcd data is corrupt. Its last backup is ${backupFile}`;
    return fate === 'replaced'
      ? 'is a new machine, with the saved files that the inventory names'
      : words.alive;
  };
  return [
    'Quorum is lost. All of this happened at the same moment:',
    ...hosts.map(
      ({ id, fate }) => `  ${id} ${id === firstHost ? describeFirst(fate) : words[fate]}`,
    ),
    `The cluster runs one sample database, app.${replica === null ? '' : `\nIts node n1 had its primary on ${replica.hosts[0]}, and has a replica on ${firstHost}.`}`,
  ];
}
