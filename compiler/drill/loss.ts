// Resolves the hosts and zones in `plan drill --lost`. Refuses a loss if there would be no recovery to practise.

import { assessQuorum } from '../cluster/quorum.ts';
import { createDiagnostic, type Diagnostic } from '../diagnostics/diagnostic.ts';
import { fail, type Result } from '../diagnostics/result.ts';
import { markHostsLost } from '../inventory/rules/draft.ts';
import type { Plan } from '../plan/ir.ts';
import { parseStoredInventory, reconstructInventory } from '../plan/source.ts';
import { type Incident, wasPartitioned } from './incident.ts';

export type Situation = 'return' | 'destroyed' | 'mixed' | 'backup' | 'partition';

/**
 * Converts the host and zone names in `--lost` to host ids. The drill deliberately does not recompile the bundle with
 * those hosts as lost. In a real incident, the operator also has only the bundle that was compiled beforehand.
 */
export function resolveLostHosts(
  plan: Plan,
  names: readonly string[],
  path: string,
  situation: Situation,
): Result<{ readonly lost: readonly string[] }> {
  const refuse = (what: string, why: string, remedy: string) =>
    fail(createDiagnostic('DRL003', path, { what, why, remedy }));
  if (plan.quorum.verdict === 'lost') {
    return refuse(
      `this inventory or bundle already says which servers are lost: ${plan.quorum.lost.join(', ')}`,
      'The scripts are compiled for the loss of exactly those servers.',
      'Leave --lost out, or use an inventory whose hosts have no "state".',
    );
  }
  const { diagnostics } = parseStoredInventory(reconstructInventory(plan), path, names);
  const unknown = diagnostics.filter(({ code }) => code === 'INV042');
  if (unknown.length > 0) return fail(...unknown);

  const hosts = markHostsLost(plan.cluster.hosts, names);
  const lost = hosts.filter(({ state }) => state === 'lost').map(({ id }) => id);
  const { verdict, words, alive, threshold } = assessQuorum({ hosts });
  if (verdict !== 'lost' && situation !== 'destroyed') {
    const more = alive.slice(threshold - 1);
    return refuse(
      `this loss needs no recovery. ${words}`,
      'The API keeps working, and the lost hosts rejoin when they start. See one-server-down.md in the manual.',
      threshold > 1
        ? `To practise replacing them, add --situation destroyed. To lose quorum, lose more: --lost ${[...names, ...more].join(',')}`
        : 'To practise restoring the only server, use --situation backup without --lost.',
    );
  }
  if (alive.length === 0) {
    return refuse(
      'this loss leaves no server',
      'A drill begins on a server that survives. Rebuilding a whole site is described in damaged-data.md in the manual.',
      'To practise restoring a backup, use --situation backup without --lost.',
    );
  }
  if (plan.recovery.host !== null && lost.includes(plan.recovery.host)) {
    return refuse(
      `this loss includes ${plan.recovery.host}, the only host on which this bundle can recover`,
      'The inventory names that host as recovery.host.',
      'Remove recovery.host, so that the bundle works on any server that survives.',
    );
  }
  return { ok: true, lost };
}

/** Checks that the drill can simulate a failover behind a network partition. Returns the obstacle, or null. */
export function findPartitionBlocker(incident: Incident, path: string): Diagnostic | null {
  const servers = incident.hosts.filter(({ mode }) => mode === 'server');
  const lost = servers.filter(
    ({ id, outcome }) => outcome !== 'alive' && id !== incident.firstHost,
  );
  if (2 * lost.length <= servers.length) {
    return createDiagnostic('DRL003', path, {
      what: `a partition needs a majority on its other side, but only ${lost.length} of ${servers.length} servers would be there`,
      why: 'Without quorum, no replica can take over behind the partition.',
      remedy:
        servers.length > 2
          ? 'Lose more than half of the servers, or use --situation return.'
          : 'Use --situation return.',
    });
  }
  if (wasPartitioned(incident) && incident.rejoin !== 'guide') return null;
  return createDiagnostic('DRL003', path, {
    what: 'this inventory leaves no two instances to compare after a partition',
    why: 'The recovery host and one lost server must keep their disks, but "rejoin": "guide" or a host\'s "state" discards one of those disks.',
    remedy: 'Use an inventory without those settings, or --situation return.',
  });
}
