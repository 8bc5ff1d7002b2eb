// Scenario 16: after a complete recovery the same two hosts are lost again. The same bundle recovers
// the cluster again without any option, because the first recovery is closed.

import { takeBaseline } from '../baseline.ts';
import { hostOf, writeKnown } from '../cluster.ts';
import { changesOf, type Operator } from '../operator.ts';
import {
  lose,
  prepare,
  recover,
  type Scenario,
  servers,
  startRecovery,
  twoOfThree,
} from '../stage.ts';

export const secondDisaster: Scenario = {
  name: '16',
  extra: true,
  title: 'a second disaster after a closed recovery: the same bundle, no option',
  generation: '1.0',
  long: true,
  run: async (stage) => {
    const prepared = await prepare(stage, servers(3));
    const { cluster } = prepared;
    await lose(stage, cluster, twoOfThree);
    const first = await startRecovery(stage, cluster);
    await first.follow();
    stage.note('first recovery closed');

    const recovery = hostOf(cluster, 'host-1');
    const late = await writeKnown(recovery, 'between-the-disasters', 150);
    const known = new Map([...prepared.baseline.known, ...late]);
    const baseline = await takeBaseline(cluster, recovery, known);
    await lose(stage, cluster, twoOfThree);
    const { bundle } = first.operator;
    const outcome = await recover(stage, { cluster, baseline }, { bundle });
    const proof = verifyWorked(outcome.operator);
    return { ...outcome, proofs: [proof, ...outcome.proofs] };
  },
};

/** Every script had something to do, and none was given the number of the incident. */
function verifyWorked(operator: Operator): string {
  const idle = operator.runs.filter((ran) => changesOf(ran).length === 0);
  if (idle.length > 0) throw new Error(`did nothing: ${idle.map((ran) => ran.path).join(', ')}`);
  const given = operator.runs.flatMap((ran) => ran.options);
  if (given.includes('--incident')) throw new Error('--incident was given');
  return `${operator.runs.length} scripts of the same bundle worked again without --incident`;
}
