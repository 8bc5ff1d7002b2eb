// Scenario 29: every server is gone. The operator has new machines, the bundle, one encrypted off-host
// backup and its key, but no stack file. One other host is replaced, and the third never returns. Both new
// machines have new addresses.

import { readFile, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { fetchOffHostCopy, startBackupServer } from '../backup-server.ts';
import { createOffHostDirectory, generateAgeKey, takeBackup } from '../backups.ts';
import { hostOf, moveHost, writeKnown } from '../cluster.ts';
import { copyIn } from '../machines.ts';
import { applyScript, compileHealthyBundle, scriptOf, sendOperator } from '../operator.ts';
import { runRecover } from '../recover-command.ts';
import { verifyRefusal } from '../refusals.ts';
import {
  lose,
  prepare,
  recover,
  replaceHost,
  type Scenario,
  servers,
  twoOfThree,
} from '../stage.ts';

const usbStick = '/mnt/usb';

const restoreOptions = (archive: string, key: string): readonly string[] => [
  ...['--from', join(usbStick, archive)],
  ...['--identity', join(usbStick, key)],
];

export const encryptedBackup: Scenario = {
  name: '29',
  title: 'total loss, from an encrypted off-host backup, on new addresses; one host never returns',
  generation: '1.0',
  extra: true,
  run: async (stage) => {
    const { cluster, baseline } = await prepare(stage, servers(3));
    const host = hostOf(cluster, 'host-1');
    const offHost = await createOffHostDirectory(cluster);
    const recipient = await generateAgeKey(join(offHost, 'backup.key'));
    await generateAgeKey(join(offHost, 'wrong.key'));
    const server = await startBackupServer(cluster);
    const before = { rsync: server.target, recipients: [recipient] };

    const bundle = await compileHealthyBundle(cluster, { before });
    const owner = await sendOperator(cluster, bundle, `${stage.name}-before`);
    await takeBackup(owner, host.id);
    await applyScript(owner, scriptOf(bundle, 'rehearse', host.id).path);
    const archive = await fetchOffHostCopy(server, host, offHost);
    const bytes = await readFile(join(offHost, archive));
    await writeFile(join(offHost, 'truncated.tar.age'), bytes.subarray(0, -1000));

    const staging = await compileHealthyBundle(cluster, { before, name: 'staging' });
    const neighbour = await sendOperator(
      cluster,
      staging,
      `${stage.name}-staging`,
      '/root/staging',
    );
    await takeBackup(neighbour, 'host-3');
    const foreign = await fetchOffHostCopy(server, hostOf(cluster, 'host-3'), offHost);

    const late = await writeKnown(host, 'after-the-backup', 5);
    await lose(stage, cluster, [host.id, ...twoOfThree]);
    for (const id of [host.id, 'host-2']) await moveHost(hostOf(cluster, id));
    await replaceHost(stage, cluster, host.id, bundle);
    await copyIn(host.machine, offHost, usbStick);

    const operator = await sendOperator(cluster, bundle, stage.name);
    const refusals: string[] = [];
    for (const [options, message] of [
      [[], '--from'],
      [restoreOptions(archive, 'wrong.key'), 'cannot decrypt'],
      [restoreOptions('truncated.tar.age', 'backup.key'), 'is truncated'],
      [restoreOptions(foreign, 'backup.key'), 'cluster staging'],
    ] as const) {
      const command = () =>
        runRecover(operator, host.id, ['--fenced', twoOfThree.join(), ...options], [78]);
      refusals.push(await verifyRefusal(host, [message], command));
    }

    const known = new Map([...baseline.known, ...late]);
    const outcome = await recover(
      stage,
      { cluster, baseline: { ...baseline, known } },
      {
        operator,
        story: {
          recover: true,
          replaced: ['host-2'],
          gone: ['host-3'],
          options: ({ role }) =>
            role === 'prepare'
              ? [...restoreOptions(archive, 'backup.key'), '--fenced', host.id]
              : [],
        },
        expected: {
          hosts: ['host-1', 'host-2'],
          replaced: ['host-1', 'host-2'],
          newSwarm: true,
          lostKeys: [...late.keys()],
        },
      },
    );
    return { ...outcome, proofs: [...refusals, ...outcome.proofs] };
  },
};
