// Describes an incident, and applies it to the simulated cluster.

import { changeWorld, runOutsideSimulatedHosts } from './world.ts';

/** What becomes of a host in the incident. `gone` means that it is retired without a replacement. */
export type HostOutcome = 'alive' | 'returning' | 'replaced' | 'gone';

export interface Host {
  readonly id: string;
  readonly mode: 'server' | 'client';
  readonly outcome: HostOutcome;
  /** The host's new address, if the incident has changed it. */
  readonly newAddress?: string;
}

/** A database node that has a replica, and what happened to that node before the incident. */
export interface Replica {
  /** The host of the node's original primary, followed by the host of its replica. */
  readonly hosts: readonly string[];
  /**
   * What has happened to the node. Three values need explaining:
   * - `unsent`: the primary commits a row just as it fails, and never sends that row.
   * - `diverged`: the primary fails with an unsent row, and the replica takes over without that row.
   * - `partition`: the primary is only cut off, and has an unsent row. The replica takes over without that row, and the
   *   surviving servers do not know of the failover.
   */
  readonly history:
    | 'none'
    | 'failover before backup'
    | 'failover after backup'
    | 'unsent'
    | 'diverged'
    | 'partition';
  readonly isOperatorImpatient: boolean;
}

export interface Incident {
  readonly orchestrator: 'swarm' | 'systemd';
  readonly hosts: readonly Host[];
  /** The host on which the operator begins. The field `condition` says what the incident did to that host. */
  readonly firstHost: string;
  readonly condition:
    | 'running'
    | 'rebooted'
    | 'lagging'
    | 'damaged'
    | 'new machine'
    | 'quorum kept';
  readonly hasRepository: boolean;
  readonly replica: Replica | null;
  readonly rejoin: 'evidence' | 'guide';
}

export const wasPartitioned = ({ replica }: Pick<Incident, 'replica'>): boolean =>
  replica?.history === 'partition';

/**
 * Prepares the simulated cluster before the incident. Adds a pgBackRest repository and a replica, if the incident calls
 * for them.
 */
export function prepareCluster({ hosts, hasRepository, replica }: Incident): void {
  const outcomes = hosts.map(({ id, outcome }) => `${id} ${outcome}\n`).join('');
  runOutsideSimulatedHosts(
    'while read -r id outcome; do echo "$outcome" >"$WORLD/state/host/$id/state"; done',
    [],
    outcomes,
  );
  if (hasRepository) {
    changeWorld(
      `edit_database app '.spec.backup_config.repositories = [{id: "vault", type: "s3"}]'`,
    );
  }
  if (replica !== null) changeWorld(`add_replica ${replica.hosts.join(' ')}; write_to_clusters`);
  if (replica?.history === 'failover before backup')
    changeWorld('fail_over; start_instances; write_to_clusters');
}

export function causeIncident({ firstHost, hosts, replica, condition }: Incident): void {
  const lastMoments = {
    none: ':',
    'failover before backup': ':',
    'failover after backup': 'fail_over; write_to_clusters',
    unsent: 'commit_row unsent',
    diverged: 'commit_row unsent; fail_over; write_to_clusters',
    partition: 'fail_over_behind_partition',
  }[replica?.history ?? 'none'];
  const aftermath = wasPartitioned({ replica }) ? '; forget_failover' : '';
  const incident = `${lastMoments}; cause_incident; start_instances${aftermath}`;
  const harm = {
    running: incident,
    rebooted: `${incident}; for host in $(hosts); do rebooted $host; done`,
    lagging: `switched_off ${firstHost}; write_to_clusters; ${incident}`,
    damaged: `${incident}; damage_data ${firstHost}; rebooted ${firstHost}`,
    'new machine': `${incident}; replaced ${firstHost}`,
    'quorum kept': [
      incident,
      ...hosts
        .filter(({ outcome }) => outcome === 'returning')
        .map(({ id }) => `damage_data ${id}`),
    ].join('; '),
  }[condition];
  const moves = hosts.flatMap(({ id, newAddress }) =>
    newAddress === undefined ? [] : `switched_off ${id}; moved ${id} ${newAddress}; `,
  );
  changeWorld(`write_to_clusters; ${harm}; ${moves.join('')}settle_events`);
}
