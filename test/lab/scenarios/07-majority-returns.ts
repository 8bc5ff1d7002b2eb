// Scenario 7: the old majority returns during the recovery. Both lost hosts get power before
// phase 4, lose it again, and return before their phase 6. The old cluster must never accept a
// write alongside the restored one.

import { setTimeout as sleep } from 'node:timers/promises';
import { type Cluster, etcdctl, hostOf } from '../cluster.ts';
import { applyScript, fencing, type Operator, runScript, scriptOf } from '../operator.ts';
import {
  lose,
  prepare,
  recover,
  returnHosts,
  type Scenario,
  type Stage,
  servers,
  twoOfThree,
} from '../stage.ts';

/** How long to watch for a write to the old cluster. */
const secondsAlone = 40;

export const majorityReturns: Scenario = {
  extra: true,
  name: '7',
  title: 'the old majority comes back in the middle, twice: no split brain',
  generation: '1.0',
  long: true,
  run: async (stage) => {
    const prepared = await prepare(stage, servers(3));
    const { cluster } = prepared;
    await lose(stage, cluster, twoOfThree);
    return recover(stage, prepared, {
      story: {
        before: async ({ role, host, path }, operator) => {
          if (role === 'start') {
            await returnHosts(stage, cluster, twoOfThree);
            await verifyNoWrites(stage, cluster);
            await lose(stage, cluster, twoOfThree);
            await reviveAgain(stage, operator, path);
          }
          if (role === 'reattach' && host === 'host-2') await verifyNoWrites(stage, cluster);
        },
      },
    });
  },
};

/**
 * While they were back the two were managers of the Swarm again, so it has lost its quorum a second
 * time. The script of phase 4 must say so and name what to run, at the latest when it is run again.
 */
async function reviveAgain(stage: Stage, operator: Operator, path: string): Promise<void> {
  const { bundle } = operator;
  const first = scriptOf(bundle, 'prepare');
  let ran = await runScript(operator, path, ['--apply'], [0, 75, 78]);
  if (ran.status === 75 && !ran.output.includes(first.path)) {
    ran = await runScript(operator, path, ['--apply'], [0, 75, 78]);
  }
  if (ran.status === 0) return;
  if (!ran.output.includes(first.path)) {
    throw new Error(`phase 4 stopped without naming ${first.path}:\n${ran.output}`);
  }
  stage.note('phase 4 stops: Swarm has lost its managers again; phases 1 to 3 are run once more');
  await applyScript(operator, first.path, fencing(operator, first));
  await applyScript(operator, scriptOf(bundle, 'restore').path);
  await applyScript(operator, scriptOf(bundle, 'rewrite').path);
}

/** No lost host's own etcd takes a write while both of them run. */
async function verifyNoWrites(stage: Stage, cluster: Cluster): Promise<void> {
  const until = Date.now() + secondsAlone * 1000;
  let asked = 0;
  while (Date.now() < until) {
    for (const id of twoOfThree) {
      const put = ['put', '/plan-lab/split-brain', id, '--command-timeout', '1s'];
      const answer = await etcdctl(hostOf(cluster, id), [...put, '--dial-timeout', '1s']);
      if (answer.status === 0) throw new Error(`split brain: the old etcd of ${id} took a write`);
      asked += 1;
    }
    await sleep(1000);
  }
  stage.note(`the old majority took none of ${asked} writes in ${secondsAlone} s`);
}
