// Describes the risks of how hosts are spread over zones. Diagnostics, the review and `plan diff` share these texts.

import { quorumSize } from '../cluster/quorum.ts';
import {
  assessZonesWithAllHostsUp,
  countTolerableFailures,
  listHostsWithoutZone,
  listZones,
  type PlacedHost,
  type Placement,
  proposePlacements,
} from '../cluster/zones.ts';
import type { Diagnostic } from '../diagnostics/diagnostic.ts';
import { pluralize } from '../text/pluralize.ts';
import { findTargetAmongHosts, getBackupTargetHost } from './off-host.ts';

export interface ZonedCluster {
  readonly hosts: readonly (PlacedHost & { readonly addresses: readonly string[] })[];
  readonly before: { readonly rsync: string | null; readonly rclone: string | null };
}

export interface ZoneRisk extends Pick<Diagnostic, 'what' | 'why' | 'remedy'> {
  readonly code: 'INV068' | 'INV069' | 'INV070';
  /** The id of the host whose inventory entry is shown as the location of this risk. */
  readonly host: string;
}

/**
 * Lists the risks of how the hosts are spread over zones. The argument `accepted` names zones for which the user has
 * accepted a loss of quorum. That risk is not reported for those zones.
 */
export function listZoneRisks(
  cluster: ZonedCluster,
  accepted: readonly string[] = [],
): readonly ZoneRisk[] {
  return [
    ...describeMissingZones(cluster),
    ...describeQuorumRisk(cluster, accepted),
    ...describeBackupRisk(cluster),
  ];
}

function describeMissingZones({ hosts }: ZonedCluster): readonly ZoneRisk[] {
  const missing = listHostsWithoutZone(hosts);
  const [host] = missing;
  if (host === undefined) return [];
  const more = missing.length > 8 ? ` and ${missing.length - 8} more` : '';
  const hasServer = hosts.some(({ mode, zone }) => mode === 'server' && !zone);
  return [
    {
      code: 'INV068',
      host,
      what: `only some hosts have a zone: it is missing from ${missing.slice(0, 8).join(', ')}${more}`,
      why: `--lost ZONE never selects a host without a zone${hasServer ? ', and plan cannot tell whether such a server survives the loss of a zone' : ''}.`,
      remedy: 'Set "zone" on every host.',
    },
  ];
}

function describeQuorumRisk(
  { hosts }: ZonedCluster,
  accepted: readonly string[],
): readonly ZoneRisk[] {
  const servers = hosts.filter(({ mode }) => mode === 'server');
  const fatal = assessZonesWithAllHostsUp(hosts).filter(
    ({ verdict, zone }) => verdict === 'lost' && !accepted.includes(zone),
  );
  const [first] = fatal;
  if (first === undefined || servers.length === 0) return [];
  const isComplete = servers.every(({ zone }) => zone);
  const zones = listZones(servers).length;
  const reasons = [
    `That leaves ${first.alive.length} of ${pluralize(servers.length, 'server')}, and quorum needs ${quorumSize(servers.length)}.`,
    isComplete && zones === 1 && 'Every server is in that zone.',
    isComplete &&
      zones === 2 &&
      'Two zones can never be safe: one of them always has at least half of the servers, and quorum needs more than half.',
  ];
  const limit = Math.max(1, countTolerableFailures(servers.length));
  return [
    {
      code: 'INV069',
      host: first.hosts[0] ?? '',
      what: `losing zone ${fatal.map(({ zone }) => zone).join(' or ')} loses quorum`,
      why: reasons.filter(Boolean).join(' '),
      remedy: isComplete
        ? `${capitalize(proposePlacements(hosts).map(describePlacement).join(', or '))}.`
        : `Use at least three zones, with at most ${pluralize(limit, 'server')} in each.`,
    },
  ];
}

/** Returns text such as `move 1 server from fra to a new zone (1+1+1)`. */
function describePlacement({ from, to, newZones, counts }: Placement): string {
  const elsewhere = newZones > 1 ? 'new zones' : 'a new zone';
  const steps = Array.from({ length: Math.max(from.length, to.length) }, (_, index) => {
    const [source, target] = [from[index], to[index] === null ? elsewhere : to[index]];
    if (source === undefined) return `add # in ${target}`;
    return target === undefined ? `remove # from ${source}` : `move # from ${source} to ${target}`;
  });
  const phrases = [...new Set(steps)].map((step) =>
    step.replace('#', pluralize(steps.filter((each) => each === step).length, 'server')),
  );
  return `${phrases.join(' and ')} (${counts.join('+')})`;
}

/**
 * Returns the zone that holds every backup, or null if no single zone does. Every server keeps its own backups, so such
 * a zone must contain all servers. `isCertain` is false if backups also go to a target whose zone is unknown.
 */
export function findZoneWithAllBackups({ hosts, before: { rsync, rclone } }: ZonedCluster) {
  const servers = hosts.filter(({ mode }) => mode === 'server');
  const zone = servers[0]?.zone;
  if (!zone || servers.some((host) => host.zone !== zone)) return null;
  const isCopiedTo = (isWanted: (host: PlacedHost) => boolean) =>
    rsync !== null && findTargetAmongHosts({ hosts: hosts.filter(isWanted) }, rsync) !== null;
  const isInside = isCopiedTo((host) => host.zone === zone);
  if (!isInside && isCopiedTo((host) => Boolean(host.zone))) return null;
  const targets = [isInside ? null : rsync, rclone];
  return { zone, isCertain: targets.every((target) => getBackupTargetHost(target ?? '') === null) };
}

function describeBackupRisk(cluster: ZonedCluster): readonly ZoneRisk[] {
  const found = findZoneWithAllBackups(cluster);
  if (!found?.isCertain) return [];
  const targets = [cluster.before.rsync, cluster.before.rclone];
  const mayBeShare = targets.some((target) => target?.startsWith('/'));
  return [
    {
      code: 'INV070',
      host: cluster.hosts.find(({ mode }) => mode === 'server')?.id ?? '',
      what: `every backup stays in zone ${found.zone}${mayBeShare ? ', unless the target directory is mounted from elsewhere' : ''}`,
      why: 'Losing that zone loses the servers and their backups at once, and then nothing can restore the Control Plane.',
      remedy: `Set before.rsync or before.rclone to a place outside ${found.zone}, or move a server to another zone.`,
    },
  ];
}

export function formatZoneRisk({ what, why, remedy }: ZoneRisk): string {
  return `${capitalize(what)}. ${why} ${remedy}`;
}

function capitalize(text: string): string {
  return text.charAt(0).toUpperCase() + text.slice(1);
}
