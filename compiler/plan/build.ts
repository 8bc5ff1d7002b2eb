// Builds the plan for one recovery host.

import type { Quorum, RecoveryChoice } from '../cluster/quorum.ts';
import type { Inventory } from '../inventory/schema.ts';
import { getRelease } from '../package/version.ts';
import { withDigest } from './digest.ts';
import { planFormat } from './format.ts';
import { digestInventory, digestRun } from './identity.ts';
import type { Plan } from './ir.ts';
import { planScripts } from './scripts.ts';

/**
 * Builds the plan for one recovery host. Throws if quorum is intact, or if the chosen host is not in the inventory.
 * Validation rejects both cases, so either one is a bug in the caller.
 */
export function buildPlan(inventory: Inventory, quorum: Quorum, choice: RecoveryChoice): Plan {
  const { recovery, swarm, hosts } = inventory;
  const chosen = hosts.find(({ id }) => id === choice.host);
  if (chosen === undefined) throw new Error(`no host ${choice.host} to recover on`);
  const { tools, ...settings } = recovery;
  const usesSwarm = inventory.orchestrator === 'swarm';
  const { swarm: _, ...commonDeadlines } = recovery.deadlines;
  const deadlines = usesSwarm ? recovery.deadlines : commonDeadlines;
  const { verdict, servers, lost, threshold, words } = quorum;
  if (verdict === 'kept') throw new Error('quorum is not lost: there is nothing to plan');
  return withDigest({
    format: planFormat as typeof planFormat,
    digest: '',
    compiler: getRelease(),
    name: `${inventory.cluster}-${chosen.id}`,
    inventory: digestInventory(inventory),
    runDigest: digestRun(inventory),
    cluster: {
      name: inventory.cluster,
      notes: inventory.notes,
      orchestrator: inventory.orchestrator,
      systemd: inventory.systemd,
      stack: swarm.stack,
      stackFile: swarm.stackFile,
      ...(usesSwarm ? { dockerSocket: swarm.dockerSocket } : {}),
      api: inventory.api,
      before: inventory.before,
      hosts,
    },
    recovery: { ...settings, ...choice, deadlines, toolsDirectory: tools.directory },
    quorum: { verdict, servers, lost, threshold, words },
    scripts: planScripts(inventory, chosen),
  });
}
