// Scenario 18: the recovery host loses power at several moments of phase 1. Each time power comes
// back and phase 1 is run again. No secret is on its disk, whatever the moment.

import { verifyNoSecretsOnDisk } from '../checks.ts';
import { hostOf } from '../cluster.ts';
import { powerCut } from '../machines.ts';
import { fencing, runUntil } from '../operator.ts';
import {
  lose,
  prepare,
  recover,
  returnHosts,
  type Scenario,
  servers,
  twoOfThree,
} from '../stage.ts';

/**
 * A line of the log, after which power is cut. A further line shows that the command has ended. In
 * the order in which runs that are interrupted there reach them.
 */
const moments: readonly { readonly name: string; readonly after: RegExp }[] = [
  { name: 'the snapshot had begun', after: /run: cp -a .*\n.+/ },
  { name: 'the revival of the Swarm had begun', after: /run: docker_once swarm init / },
  { name: 'the Swarm was revived', after: /run: docker_retry service scale / },
  { name: 'its container was stopped', after: /== 1\.3 Keep the other servers stopped/ },
];

export const powerCuts: Scenario = {
  name: '18',
  title: 'power cut of the recovery host at moments of phase 1: nothing is lost, no secret is left',
  generation: '1.0',
  extra: true,
  run: async (stage) => {
    const prepared = await prepare(stage, servers(3));
    const { cluster } = prepared;
    await lose(stage, cluster, twoOfThree);
    const cuts: string[] = [];
    const outcome = await recover(stage, prepared, {
      story: {
        before: async (script, operator) => {
          if (script.role !== 'prepare') return;
          for (const { name, after } of moments) {
            const options = fencing(operator, script);
            const running = await runUntil(operator, script.path, options, after);
            await powerCut(hostOf(cluster, script.host).machine);
            await running.done;
            stage.note(`power cut after ${name}`);
            cuts.push(`power cut after ${name}: phase 1 was run again`);
            cuts.push(await verifyNoSecretsOnDisk(hostOf(cluster, script.host), prepared.baseline));
            await returnHosts(stage, cluster, [script.host]);
          }
        },
      },
    });
    return { ...outcome, proofs: [...cuts, ...outcome.proofs] };
  },
};
