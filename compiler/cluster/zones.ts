// Works out whether quorum survives the loss of a zone, and proposes how to place the servers so that it does.

import { compareIds, type Host } from './hosts.ts';
import { assessQuorum, type Quorum, quorumSize } from './quorum.ts';

/** A host with its zone. If the host has no zone, `zone` is null in an inventory, and missing in plan.json. */
export type PlacedHost = Pick<Host, 'id' | 'mode' | 'state'> & {
  readonly zone?: string | null | undefined;
};

export interface ZoneLoss {
  readonly zone: string;
  /** The zone's servers, followed by its client hosts. */
  readonly hosts: readonly string[];
  /** The servers that are still up after the loss of this zone. Servers without a zone count as up. */
  readonly alive: readonly string[];
  /** Whether quorum survives. `unknown` if the answer depends on servers that have no declared zone. */
  readonly verdict: Quorum['verdict'];
}

export function listZones(hosts: readonly Pick<PlacedHost, 'zone'>[]): readonly string[] {
  return [...new Set(hosts.flatMap(({ zone }) => zone ?? []))].sort(compareIds);
}

/** Lists the hosts that lack a zone. The list is empty if the inventory does not use zones at all. */
export function listHostsWithoutZone(hosts: readonly PlacedHost[]): readonly string[] {
  const missing = hosts.filter(({ zone }) => !zone);
  return missing.length === hosts.length ? [] : listSortedHostIds(missing);
}

/** For each zone, works out whether quorum would survive its loss. Hosts that are down already count as lost too. */
export function assessZones(hosts: readonly PlacedHost[]): readonly ZoneLoss[] {
  const { alive: up, threshold } = assessQuorum({ hosts });
  const zoneOf = new Map(hosts.map(({ id, zone }) => [id, zone]));
  return listZones(hosts).map((zone) => {
    const alive = up.filter((id) => zoneOf.get(id) !== zone);
    const isSurelyKept = alive.filter((id) => zoneOf.get(id)).length >= threshold;
    const inside = hosts.filter((host) => host.zone === zone);
    return {
      zone,
      hosts: ['server', 'client'].flatMap((mode) =>
        listSortedHostIds(inside.filter((host) => host.mode === mode)),
      ),
      alive,
      verdict: alive.length < threshold ? 'lost' : isSurelyKept ? 'kept' : 'unknown',
    };
  });
}

/** For each zone, works out whether quorum would survive its loss if all other hosts were up. */
export function assessZonesWithAllHostsUp(hosts: readonly PlacedHost[]): readonly ZoneLoss[] {
  return assessZones(hosts.map((host) => ({ ...host, state: null })));
}

/** Returns how many servers a cluster can lose without losing quorum. No zone should have more servers than that. */
export function countTolerableFailures(servers: number): number {
  return servers - quorumSize(servers);
}

/** A way to move, add or remove servers, so that quorum survives the loss of any one zone. */
export interface Placement {
  /** The zones to take servers from, with one entry for each server. */
  readonly from: readonly string[];
  /** The zones to put servers in, with one entry for each server. Null stands for a new zone. */
  readonly to: readonly (string | null)[];
  /** How many zones the cluster has to add. */
  readonly newZones: number;
  /** The number of servers in each zone afterwards, largest first. */
  readonly counts: readonly number[];
}

/**
 * Proposes how to place the servers so that quorum survives the loss of any one zone. Each proposal moves, adds or
 * removes as few servers as possible, and leaves an odd number. Every server in `hosts` must have a zone.
 */
export function proposePlacements(hosts: readonly PlacedHost[]): readonly Placement[] {
  const servers = hosts.filter(({ mode }) => mode === 'server').length;
  const sizes = servers < 3 ? [3] : servers % 2 === 1 ? [servers] : [servers + 1, servers - 1];
  const placements = sizes.map((size) => placeServers(hosts, size));
  const countSteps = ({ from, to }: Placement) => Math.max(from.length, to.length);
  const fewest = Math.min(...placements.map(countSteps));
  return placements.filter((placement) => countSteps(placement) === fewest);
}

/** Works out how to spread `size` servers over the zones, so that quorum survives the loss of any one zone. */
function placeServers(hosts: readonly PlacedHost[], size: number): Placement {
  const limit = countTolerableFailures(size);
  const zones: { readonly name: string | null; count: number }[] = listZones(hosts).map((name) => ({
    name,
    count: hosts.filter(({ mode, zone }) => mode === 'server' && zone === name).length,
  }));
  const countServers = () => zones.reduce((sum, { count }) => sum + count, 0);
  const from: string[] = [];
  const to: (string | null)[] = [];
  for (const zone of zones) {
    for (; zone.count > limit; zone.count -= 1) from.push(String(zone.name));
  }
  while (countServers() < size) {
    const [emptiest] = zones.filter(({ count }) => count < limit).sort((a, b) => a.count - b.count);
    const zone = emptiest ?? { name: null, count: 0 };
    if (emptiest === undefined) zones.push(zone);
    zone.count += 1;
    to.push(zone.name);
  }
  const counts = zones.map(({ count }) => count).filter((count) => count > 0);
  const newZones = zones.filter(({ name }) => name === null).length;
  return { from, to, newZones, counts: counts.sort((a, b) => b - a) };
}

function listSortedHostIds(hosts: readonly PlacedHost[]): readonly string[] {
  return hosts.map(({ id }) => id).sort(compareIds);
}
