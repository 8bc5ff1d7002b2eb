// Scenario 28: the survivor's etcd data is damaged, so it is restored from its local backup. Both lost
// hosts are replaced. The day after, the owner deploys the corrected stack file.

import { open, readdir, readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { takeBackup } from '../backups.ts';
import { servicesOf } from '../baseline.ts';
import {
  deployStack,
  type Host,
  hostOf,
  readSwarmField,
  stackFile,
  waitHealthy,
  writeKnown,
} from '../cluster.ts';
import { rootOf, run, until } from '../machines.ts';
import { compileHealthyBundle, type Operator, sendOperator } from '../operator.ts';
import { runRecover } from '../recover-command.ts';
import { verifyRefusal } from '../refusals.ts';
import {
  lose,
  prepare,
  recover,
  returnHosts,
  type Scenario,
  servers,
  twoOfThree,
} from '../stage.ts';

export const damagedSurvivor: Scenario = {
  name: '28',
  title: 'a damaged survivor, two new machines, and the next stack deploy',
  generation: '1.0',
  extra: true,
  long: true,
  run: async (stage) => {
    const { cluster, baseline } = await prepare(stage, servers(3));
    const survivor = hostOf(cluster, 'host-1');
    const bundle = await compileHealthyBundle(cluster, { stackFile });
    const owner = await sendOperator(cluster, bundle, `${stage.name}-before`);
    const backup = await takeBackup(owner, survivor.id);
    const late = await writeKnown(survivor, 'after-the-backup', 5);
    await lose(stage, cluster, [survivor.id, ...twoOfThree]);
    await damageEtcdData(survivor);
    await returnHosts(stage, cluster, [survivor.id]);

    const operator = await sendOperator(cluster, bundle, stage.name);
    const refusal = await verifyRefusal(survivor, [backup, '--from', /revision \d+/u], () =>
      runRecover(operator, survivor.id, ['--fenced', twoOfThree.join()], [78]),
    );
    const known = new Map([...baseline.known, ...late]);
    const outcome = await recover(
      stage,
      { cluster, baseline: { ...baseline, known } },
      {
        operator,
        story: {
          recover: true,
          replaced: twoOfThree,
          options: ({ role }) => (role === 'prepare' ? ['--from', backup] : []),
        },
        expected: { replaced: twoOfThree, lostKeys: [...late.keys()] },
      },
    );
    const deployed = await verifyNextDeploy(operator, survivor);
    return { ...outcome, proofs: [refusal, ...outcome.proofs, deployed] };
  },
};

/** Overwrites the start of the database and of every write-ahead log. */
async function damageEtcdData({ machine, dataDirectory }: Host): Promise<void> {
  const member = join(rootOf(machine), dataDirectory, 'etcd/member');
  const logs = (await readdir(join(member, 'wal'))).map((name) => `wal/${name}`);
  for (const path of ['snap/db', ...logs]) {
    const file = await open(join(member, path), 'r+');
    await file.write(Buffer.alloc(32 * 1024, 0xa5));
    await file.close();
  }
}

/** Deploys the stack file that the final summary names, and checks that the cluster survives it. */
async function verifyNextDeploy({ cluster, history }: Operator, manager: Host): Promise<string> {
  const summary = history.findLast(({ path }) => path === 'recover.sh')?.output ?? '';
  const corrected = summary.match(/\/root\/stack[\w.-]*\w/gu)?.find((path) => path !== stackFile);
  if (corrected === undefined) throw new Error(`no corrected stack file is named:\n${summary}`);
  const original = await readFile(join(rootOf(manager.machine), stackFile), 'utf8');
  if (![...cluster.nodeIds.values()].every((id) => original.includes(id))) {
    throw new Error(`the recovery edited ${stackFile}`);
  }

  await deployStack(manager, corrected);
  const services = await servicesOf(cluster, manager);
  for (const host of cluster.hosts) {
    const constraints = services.get(host.service)?.constraints.join();
    if (constraints !== `node.id==${await readSwarmField(host, 'NodeID')}`) {
      throw new Error(`${corrected} pins ${host.service} to ${constraints}`);
    }
  }
  await until('the end of the service updates', 180, async () => {
    const inspect = ['docker', 'service', 'inspect', '--format', '{{json .UpdateStatus}}'];
    const { stdout } = await run(manager.machine, [...inspect, ...services.keys()]);
    return stdout.includes('"updating"') ? null : true;
  });
  for (const host of cluster.hosts) {
    await waitHealthy(cluster, host);
    await writeKnown(host, 'the-day-after', 1);
  }
  return `after deploying ${corrected}, every host is healthy and accepts writes`;
}
