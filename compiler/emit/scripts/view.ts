// The values that script templates read.

import type { Host } from '../../cluster/hosts.ts';
import type { Plan } from '../../plan/ir.ts';
import { getFirstRecoveryHost } from '../../plan/steps.ts';
import { getSetting } from '../../settings/list.ts';
import { buildBackupView } from './backup-view.ts';

const systemPath = '/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin:/snap/bin';

/**
 * Returns the values that the script templates read. They include nothing about a script's own host or about client
 * hosts, because bash constants hold those facts. A script's code is therefore the same on every host, and does not
 * change when a client host is added.
 */
export function buildPlanView(plan: Plan) {
  const { cluster, recovery, quorum } = plan;
  const { source, path, sha256 } = recovery.snapshot;
  const first = getFirstRecoveryHost(plan);
  const swarm = cluster.orchestrator === 'swarm';
  const totalLoss = cluster.hosts.some(({ id, state }) => id === first && state === 'replaced');
  const usesLocalData = !totalLoss && (source === 'freshest' || source === 'salvage');
  return {
    ...buildBackupView(plan),
    cluster: cluster.name,
    swarm,
    systemd: !swarm,
    before: cluster.before,
    recovery: { id: first },
    isForAnyServer: recovery.host === null,
    hasOtherServers: quorum.servers.length > 1,
    hasReturningServers: plan.steps.some(
      ({ role, target }) => role === 'reattach' && target !== first,
    ),
    totalLoss,
    restoresBackup: !usesLocalData,
    repairsRows: getSetting(recovery, 'repairRows'),
    restart: recovery.restart,
    restartsTogether: recovery.restart === 'all-at-once',
    snapshot: {
      source: usesLocalData ? 'local' : 'backup',
      path: path ?? '',
      sha256: sha256 ?? '',
    },
    revisionBump: recovery.revisionBump,
    rewrites: recovery.rewriteMembership === 'loopback',
    tokenWindow: totalLoss && !cluster.hosts.some(mayBeRunning) ? 0 : recovery.tokenWindow,
    // The "token window" is the time that phase 3 waits for etcd's clients to replace their old auth tokens. If this is
    // true, phase 3 skips the wait when phase 1 has found no client with an old token.
    maySkipTokenWindow: swarm && !totalLoss && recovery.tokenWindow > 0,
    quorum,
    hasTools: plan.tools !== undefined,
    dockerHost: `unix://${cluster.dockerSocket}`,
    searchPath: [recovery.toolsDirectory ?? [], systemPath].flat().join(':'),
  };
}

export type PlanView = ReturnType<typeof buildPlanView>;

/** Whether a host may still be running. That includes a `lost` host, because its fate is not known yet. */
function mayBeRunning({ state }: Host): boolean {
  return state === null || state === 'alive' || state === 'lost';
}
