// Scenario 10: a rollback after phases 2, 3 and 4 restores the recovery host byte for byte,
// except where something else wrote. The same plan then recovers the cluster from the start.

import { createHash } from 'node:crypto';
import { type Cluster, hostOf } from '../cluster.ts';
import { run } from '../machines.ts';
import { applyScript, followPlan, isExpected, scriptOf } from '../operator.ts';
import {
  lose,
  prepare,
  recover,
  type Scenario,
  servers,
  startRecovery,
  twoOfThree,
} from '../stage.ts';

export const undo: Scenario = {
  name: '10',
  title: 'undo after phase 2, 3 and 4: the host is as it was, then recovered',
  generation: '1.0',
  extra: true,
  run: async (stage) => {
    const prepared = await prepare(stage, servers(3));
    const { cluster } = prepared;
    await lose(stage, cluster, twoOfThree);
    const { operator } = await startRecovery(stage, cluster);
    const { bundle } = operator;
    const proofs: string[] = [];
    for (const last of ['restore', 'rewrite', 'start'] as const) {
      // Phase 1 stops the host; from there on nothing but our scripts writes.
      await followPlan(operator, { last: ({ role }) => role === 'prepare' });
      const before = await contents(cluster);
      await followPlan(operator, {
        chosen: (script) => isExpected(script) && script.role !== 'prepare',
        last: ({ role }) => role === last,
      });
      // From the token window of phase 3 on, databases can write.
      const drop = last === 'restore' ? [] : ['--drop-writes-since-restore'];
      await applyScript(operator, scriptOf(bundle, 'undo').path, drop);
      const after = await contents(cluster);
      if (before !== after) throw new Error(`undo after ${last}:\n${before}\n--\n${after}`);
      stage.note(`undone after ${last}`);
      proofs.push(`undo after ${last}: every byte, owner and mode as before`);
    }
    const outcome = await recover(stage, prepared, { bundle });
    return { ...outcome, proofs: [...proofs, ...outcome.proofs] };
  },
};

/** Path, mode, owner and sum of all there is in the data directory, except for our own folder. */
async function contents(cluster: Cluster): Promise<string> {
  const host = hostOf(cluster, 'host-1');
  const script = `cd '${host.dataDirectory}'
find . -path ./plan-recovery -prune -o -printf '%p %m %U:%G %y\\n' | sort
find . -path ./plan-recovery -prune -o -type f -print0 | sort -z | xargs -0 sha256sum`;
  const { stdout } = await run(host.machine, ['bash', '-s'], { stdin: script });
  const sum = createHash('sha256').update(stdout).digest('hex');
  return `${stdout}${sum}`;
}
