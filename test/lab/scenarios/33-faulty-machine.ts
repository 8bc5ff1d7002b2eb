// Scenario 33: the survivor boots with a fault of its own, which phase 1 has to name before it changes anything.

import assert from 'node:assert/strict';
import { hostOf } from '../cluster.ts';
import { run } from '../machines.ts';
import {
  changesOf,
  compileBundle,
  inventoryOf,
  runScript,
  scriptOf,
  sendOperator,
} from '../operator.ts';
import {
  lose,
  type Outcome,
  prepare,
  returnHosts,
  type Scenario,
  type Stage,
  servers,
  twoOfThree,
} from '../stage.ts';

export const faultyMachine: Scenario = {
  name: '33',
  title: 'another host name, a read-only disk and a wrong clock are named before anything changes',
  generation: '1.0',
  extra: true,
  run: bootWithFaults,
};

/** The machines share a clock, so the certificate is moved instead: it ends a day before it is signed. */
const outdateCertificate = `cd /var/lib/docker/swarm/certificates
  openssl x509 -in swarm-node.crt -signkey <(sed '/:/d; /^$/d' swarm-node.key) -days -1 -out outdated
  mv outdated swarm-node.crt`;

async function bootWithFaults(stage: Stage): Promise<Outcome> {
  const { cluster } = await prepare(stage, servers(3));
  const bundle = await compileBundle(cluster, inventoryOf(cluster, {}, {}), 'faults', 'host-1');
  const operator = await sendOperator(cluster, bundle, stage.name);
  const { machine } = hostOf(cluster, 'host-1');
  const shell = (commands: string) => run(machine, ['bash', '-ec', commands]);
  const proofs: string[] = [];
  const began = Date.now();

  async function expectAdvice(options: readonly string[], status: number, words: RegExp) {
    const ran = await runScript(operator, scriptOf(bundle, 'prepare').path, options, [status]);
    assert.match(ran.output, words);
    assert.doesNotMatch(ran.output, /swarm leave|restore a backup/u);
    if (status !== 3) assert.deepEqual(changesOf(ran), []);
    proofs.push(words.exec(ran.output)?.[0] ?? '');
  }

  const fenced = ['--fenced', twoOfThree.join()];
  await lose(stage, cluster, ['host-1', ...twoOfThree]);
  await returnHosts(stage, cluster, ['host-1']);
  await shell('hostname localhost');
  await expectAdvice(fenced, 3, /host name is localhost, but \S+ last ran on host-1/u);
  await shell('hostname host-1; mount --bind --read-only /var/lib/docker /var/lib/docker');
  await expectAdvice(['--apply', ...fenced], 78, /\/var\/lib\/docker is read-only/u);
  await shell(`umount /var/lib/docker; ${outdateCertificate}; sync --file-system .`);
  await lose(stage, cluster, ['host-1']);
  await returnHosts(stage, cluster, ['host-1']);
  await expectAdvice(['--apply', ...fenced], 78, /the clock says .*/u);
  return {
    seconds: (Date.now() - began) / 1000,
    logIns: 1,
    scriptRuns: 3,
    verdict: 'refused',
    proofs,
  };
}
