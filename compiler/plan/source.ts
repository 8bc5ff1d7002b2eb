// Reconstructs the inventory from which a plan.json of any release was compiled.

import { namedBecause } from '../cluster/quorum.ts';
import { upgradePlan } from '../earlier/plans.ts';
import { type ParseResult, parseInventory } from '../inventory/parse.ts';
import { asRecord } from '../io/json.ts';
import { toCanonicalJson } from './digest.ts';
import type { Plan } from './ir.ts';

/**
 * Reconstructs the inventory's JSON text from a plan.json. Every release stores the inventory's values under `cluster`
 * and `recovery`. Settings that an older release lacks get their defaults.
 */
export function reconstructInventory(plan: unknown): string {
  const { cluster, recovery } = upgradePlan(asRecord(plan));
  const { name, notes, orchestrator, systemd, stack, stackFile, dockerSocket, api, before, hosts } =
    asRecord(cluster);
  const { host, chosen, because, revisionBump, toolsDirectory, ...asked } = asRecord(recovery);
  const named = chosen === 'named';
  return JSON.stringify({
    cluster: name,
    notes,
    orchestrator,
    systemd,
    swarm: { stack, stackFile, dockerSocket },
    api,
    before,
    hosts,
    recovery: {
      ...asked,
      host: named ? host : null,
      because: named && because !== namedBecause ? because : null,
      revisionBump: revisionBump === null ? 'none' : revisionBump,
      tools: { directory: toolsDirectory },
    },
  });
}

/**
 * Parses an inventory that was reconstructed from a plan.json. Unlike parseInventory, this accepts an unsafe backup
 * destination. That is harmless, because selectBackupTargets keeps such a destination out of the scripts.
 */
export function parseStoredInventory(
  text: string,
  file: string,
  lost: readonly string[] = [],
): ParseResult {
  return parseInventory(text, file, lost, new Set(['INV058', 'INV071'] as const));
}

/**
 * Whether `plan` was compiled from the inventory whose JSON is `text`. A plan that was compiled from that inventory
 * with `--lost` counts too.
 */
export function isCompiledFrom(plan: Plan, text: string, file: string): boolean {
  const lost = plan.cluster.hosts.filter(({ state }) => state === 'lost').map(({ id }) => id);
  const [parsed, own] = [
    parseStoredInventory(text, file, lost),
    parseStoredInventory(reconstructInventory(plan), file),
  ];
  return (
    parsed.ok && own.ok && toCanonicalJson(parsed.inventory) === toCanonicalJson(own.inventory)
  );
}
