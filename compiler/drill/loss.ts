// Turns the names of `plan drill --lost` into hosts, and refuses a loss that leaves nothing to practise.

import { assessQuorum } from '../cluster/quorum.ts';
import { createDiagnostic } from '../diagnostics/diagnostic.ts';
import { fail, type Result } from '../diagnostics/result.ts';
import { parseInventory } from '../inventory/parse.ts';
import { markHostsLost } from '../inventory/rules/draft.ts';
import type { Plan } from '../plan/ir.ts';
import { reconstructInventory } from '../plan/source.ts';

/**
 * Resolves `--lost` to hosts. The bundle is deliberately not compiled for this loss, because in a real incident the
 * operator has only the pre-incident bundle.
 */
export function resolveLoss(
  plan: Plan,
  names: readonly string[],
  path: string,
): Result<{ readonly lost: readonly string[] }> {
  const refuse = (what: string, why: string, remedy: string) =>
    fail(createDiagnostic('DRL003', path, { what, why, remedy }));
  if (plan.quorum.verdict === 'lost') {
    return refuse(
      `it already says which servers are lost: ${plan.quorum.lost.join(', ')}`,
      'Its scripts are for that one incident.',
      'Leave --lost out, or use an inventory whose hosts have no "state".',
    );
  }
  const { diagnostics } = parseInventory(reconstructInventory(plan), path, names);
  const unknown = diagnostics.filter(({ code }) => code === 'INV042');
  if (unknown.length > 0) return fail(...unknown);

  const hosts = markHostsLost(plan.cluster.hosts, names);
  const lost = hosts.filter(({ state }) => state === 'lost').map(({ id }) => id);
  const { verdict, words, alive, threshold } = assessQuorum({ hosts });
  if (verdict !== 'lost') {
    const more = alive.slice(threshold - 1);
    return refuse(
      `this loss needs no recovery. ${words}`,
      'The API keeps working, and the lost hosts rejoin when they start. See one-server-down.md in the manual.',
      threshold > 1
        ? `To lose quorum, lose more: --lost ${[...names, ...more].join(',')}`
        : 'To practise restoring the only server, use --situation backup without --lost.',
    );
  }
  if (alive.length === 0) {
    return refuse(
      'this loss leaves no server',
      'A drill begins on a server that survives. Rebuilding a whole site is described in whole-site.md in the manual.',
      'To practise restoring a backup, use --situation backup without --lost.',
    );
  }
  if (plan.recovery.chosen === 'named' && lost.includes(plan.recovery.host)) {
    return refuse(
      `this loss includes ${plan.recovery.host}, the only host on which this bundle can recover`,
      'The inventory names it as recovery.host.',
      'Remove recovery.host, so that the bundle works on any server that survives.',
    );
  }
  return { ok: true, lost };
}
