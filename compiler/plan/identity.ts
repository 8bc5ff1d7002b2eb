// Computes the digests that identify an inventory. Triage reports and the state on the hosts store these digests, so an
// unchanged inventory must have the same digests in every release. A new setting is therefore hashed only if the
// inventory sets it.

import type { Host } from '../cluster/hosts.ts';
import type { Inventory } from '../inventory/schema.ts';
import { digestJson } from './digest.ts';
import type { Plan } from './ir.ts';

/**
 * Identifies the inventory in plans and triage reports. For Swarm, the orchestrator's settings are not hashed, because
 * inventories had no such settings before systemd was supported.
 */
export function digestInventory(inventory: Inventory): string {
  const { orchestrator, systemd, ...settings } = omitChangeable(inventory);
  const added = orchestrator === 'swarm' ? {} : { orchestrator, systemd };
  return digestJson({ ...settings, ...added, format: 'plan/4' });
}

/**
 * Returns the digest by which scripts recognize their own recovery in progress on a host. Change the `format` below
 * only if the current scripts can no longer continue a recovery that the scripts of that format have begun.
 */
export function digestRun(inventory: Inventory): string {
  return digestJson({ ...omitChangeable(inventory), format: 'plan/5' });
}

/**
 * Returns a digest that ignores the deadlines. Scripts with the same value may continue each other's recovery, so an
 * operator can compile again with longer timeouts during an incident.
 */
export function digestFamily({ cluster, recovery }: Plan): string {
  const hosts = cluster.hosts.map(omitLabels);
  const { acceptZoneLoss: _, ...settings } = recovery;
  return digestJson({
    cluster: { ...cluster, hosts, notes: null, before: null },
    recovery: { ...settings, because: null, deadlines: null },
  }).slice(0, 8);
}

function omitLabels({ zone: _, ...host }: Host) {
  return { ...host, notes: null };
}

/** Drops the notes, zones and backup settings, so that editing them does not invalidate a recovery in progress. */
function omitChangeable({ before: _, ...inventory }: Inventory) {
  const { because: __, acceptZoneLoss: ___, ...recovery } = inventory.recovery;
  const hosts = inventory.hosts.map(omitLabels);
  return { ...inventory, notes: null, hosts, recovery };
}
