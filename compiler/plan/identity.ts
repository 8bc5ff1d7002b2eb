// Computes the digests that identify an inventory. Hosts and triage reports store these digests, so an unchanged
// inventory must have the same digests in every release. A newly introduced setting is therefore hashed only if the
// inventory sets it.

import type { Host } from '../cluster/hosts.ts';
import type { Inventory } from '../inventory/schema.ts';
import { digestJson } from './digest.ts';
import type { Plan } from './ir.ts';

/**
 * Returns the digest that identifies the inventory in plan.json and in triage reports. On Swarm, the settings
 * `orchestrator` and `systemd` are not hashed. They were added later, and must not change the digests of existing
 * inventories.
 */
export function digestInventory(inventory: Inventory): string {
  const { orchestrator, systemd, ...settings } = omitSettingsUnusedInRecovery(inventory);
  const added = orchestrator === 'swarm' ? {} : { orchestrator, systemd };
  return digestJson({ ...settings, ...added, format: 'plan/4' });
}

/**
 * Returns the digest that is part of each recovery's name. Scripts use it to recognize a recovery that their own bundle
 * began. If you change `format` below, new scripts refuse to continue a recovery of older scripts. So change it only if
 * the two are really incompatible.
 */
export function digestForRecoveryName(inventory: Inventory): string {
  return digestJson({ ...omitSettingsUnusedInRecovery(inventory), format: 'plan/5' });
}

/**
 * Returns a digest of the settings without the time limits. Bundles with the same digest may continue each other's
 * recovery. An operator can therefore compile again with longer time limits during an incident.
 */
export function digestWithoutDeadlines({ cluster, recovery }: Plan): string {
  const hosts = cluster.hosts.map(omitZoneAndNotes);
  const { acceptZoneLoss: _, ...settings } = recovery;
  return digestJson({
    cluster: { ...cluster, hosts, notes: null, before: null },
    recovery: { ...settings, because: null, deadlines: null },
  }).slice(0, 8);
}

function omitZoneAndNotes({ zone: _, ...host }: Host) {
  return { ...host, notes: null };
}

/** Drops the notes, zones and backup settings, so that editing them does not invalidate a recovery in progress. */
function omitSettingsUnusedInRecovery({ before: _, ...inventory }: Inventory) {
  const { because: __, acceptZoneLoss: ___, ...recovery } = inventory.recovery;
  const hosts = inventory.hosts.map(omitZoneAndNotes);
  return { ...inventory, notes: null, hosts, recovery };
}
