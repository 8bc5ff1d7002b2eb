// Builds the contents of plan.json from an inventory.

import { assessQuorum, chooseRecoveryHostForPlan } from '../cluster/quorum.ts';
import type { Inventory } from '../inventory/schema.ts';
import { getRelease } from '../package/version.ts';
import type { BundledTool } from '../tools/tool.ts';
import { withDigest } from './digest.ts';
import { planFormat } from './format.ts';
import { digestForRecoveryName, digestInventory } from './identity.ts';
import type { Plan } from './ir.ts';
import { listBundleScripts, listRecoverySteps } from './scripts.ts';

/**
 * Builds the contents of plan.json. Throws if the inventory says that quorum is intact, or if no server can be the
 * recovery host. Validation rejects such an inventory earlier.
 */
export function buildPlan(inventory: Inventory, bundled: readonly BundledTool[] = []): Plan {
  const { recovery, swarm, hosts } = inventory;
  const choice = chooseRecoveryHostForPlan(inventory);
  if (choice === null) throw new Error('no host to recover on');
  const chosen = hosts.find(({ id }) => id === choice.host);
  const { tools, ...settings } = recovery;
  const usesSwarm = inventory.orchestrator === 'swarm';
  const { swarm: _, ...commonDeadlines } = recovery.deadlines;
  const deadlines = usesSwarm ? recovery.deadlines : commonDeadlines;
  const { verdict, servers, lost, threshold, words } = assessQuorum(inventory);
  if (verdict === 'kept') throw new Error('quorum is not lost: there is nothing to plan');
  return withDigest({
    format: planFormat as typeof planFormat,
    digest: '',
    compiler: getRelease(),
    name: chosen === undefined ? inventory.cluster : `${inventory.cluster}-${chosen.id}`,
    inventory: digestInventory(inventory),
    runDigest: digestForRecoveryName(inventory),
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
    scripts: listBundleScripts(inventory),
    steps: listRecoverySteps(inventory, chosen),
    ...(bundled.length === 0 ? {} : { tools: bundled }),
  });
}
