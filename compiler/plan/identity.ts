// The digests of an inventory. They are kept outside plan, in reports and on hosts, so an unchanged
// inventory must keep them in every release: leave a new setting out unless it is set.

import type { Host } from '../cluster/hosts.ts';
import type { Inventory } from '../inventory/schema.ts';
import { digestJson } from './digest.ts';
import type { Plan } from './ir.ts';

/** Identifies the inventory in plans and triage reports. Swarm was once the only orchestrator. */
export function digestInventory(inventory: Inventory): string {
  const { orchestrator, systemd, ...settings } = omitChangeable(inventory);
  const added = orchestrator === 'swarm' ? {} : { orchestrator, systemd };
  return digestJson({ ...settings, ...added, format: 'plan/4' });
}

/**
 * Scripts recognize a recovery in progress by this digest. Raise the format here only if they can no
 * longer continue what the scripts of that format have begun.
 */
export function digestRun(inventory: Inventory): string {
  return digestJson({ ...omitChangeable(inventory), format: 'plan/5' });
}

/** The same for plans that differ only in their deadlines, which may continue each other's recoveries. */
export function digestFamily({ cluster, recovery }: Plan): string {
  const hosts = cluster.hosts.map(omitLabels);
  return digestJson({
    cluster: { ...cluster, hosts, notes: null, before: null },
    recovery: { ...recovery, because: null, deadlines: null },
  }).slice(0, 8);
}

function omitLabels({ zone: _, ...host }: Host) {
  return { ...host, notes: null };
}

/** Notes, zones and backup settings may change during a recovery. */
function omitChangeable({ before: _, ...inventory }: Inventory) {
  const { because: __, ...recovery } = inventory.recovery;
  const hosts = inventory.hosts.map(omitLabels);
  return { ...inventory, notes: null, hosts, recovery };
}
