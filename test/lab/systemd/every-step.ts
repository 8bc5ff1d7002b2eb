// Each host loses power at every step of a recovery, with returning hosts or with replaced ones.

import { appendFile } from 'node:fs/promises';
import { formatStep } from '../../../compiler/drill/operator/operator.ts';
import { recoverThroughCuts } from '../every-step.ts';
import { enableControlPlane, replaceHost } from './cluster.ts';
import { bootMachine, installPostgres } from './machines.ts';
import {
  assertRecovered,
  bundleOnHost,
  copyBundle,
  type Incident,
  loseQuorum,
} from './operator.ts';

export async function cutPowerAtEveryStep(
  incident: Incident,
  replaced: readonly string[],
): Promise<void> {
  const { cluster, transcript, note } = incident;
  await loseQuorum(incident);
  const cuts = await recoverThroughCuts({
    cluster,
    directory: bundleOnHost,
    replaced,
    boot: ({ machine }) => bootMachine(machine),
    replace: async (host) => {
      await replaceHost(cluster, host);
      await installPostgres(host.machine, cluster.distribution);
      await enableControlPlane(cluster, host);
      await copyBundle(cluster, host);
    },
    rules: [],
    note,
    record: (step, { status, output, seconds }) =>
      appendFile(
        transcript,
        `${step.host}# bash ${formatStep(step)}\n${output}[exit ${status}, ${seconds} s]\n\n`,
      ),
  });
  note(cuts);
  await assertRecovered(incident);
}
