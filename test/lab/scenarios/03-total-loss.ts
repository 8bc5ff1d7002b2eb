// Scenario 3: every server lost. The recovery host is a new machine with the same identity, a backup
// of its certificates and configuration, and a saved snapshot; the Swarm and the stack are new.
// One other server and a client come back with their disks, the third server never does.

import { cp, mkdir, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { $ } from 'zx';
import { takeBackup } from '../backups.ts';
import {
  handOverToken,
  hostOf,
  stackFile,
  stackFileOf,
  tokenFile,
  writeKnown,
} from '../cluster.ts';
import { rootOf } from '../machines.ts';
import { applyScript, compileBundle, inventoryOf, scriptOf, sendOperator } from '../operator.ts';
import { client, lose, prepare, recover, replaceHost, type Scenario, servers } from '../stage.ts';

const snapshotFile = '/root/backup/snapshot.db';

export const totalLoss: Scenario = {
  name: '3',
  extra: true,
  title: 'total loss: a new machine, a saved snapshot, a new Swarm; two disks come back',
  generation: '1.0',
  run: async (stage) => {
    const prepared = await prepare(stage, [...servers(3), client]);
    const { cluster, baseline } = prepared;
    const recovery = hostOf(cluster, 'host-1');
    // This owner keeps a bare snapshot and the credentials off the host, instead of the archive.
    const early = await compileBundle(
      cluster,
      inventoryOf(cluster, {}, {}),
      'before-the-incident',
      'host-1',
    );
    const owner = await sendOperator(cluster, early, `${stage.name}-before`);
    const archive = await takeBackup(owner, recovery.id);
    await applyScript(owner, scriptOf(early, 'rehearse', 'host-1').path);
    const backup = join(cluster.network.state.directory, 'backup');
    const data = join(rootOf(recovery.machine), recovery.dataDirectory);
    await mkdir(backup, { recursive: true });
    await $`tar -xf ${join(rootOf(recovery.machine), archive)} -C ${backup} snapshot.db`;
    for (const name of ['certificates', 'generated.config.json']) {
      await cp(join(data, name), join(backup, name), { recursive: true });
    }
    const late = await writeKnown(recovery, 'after-the-snapshot', 5);
    const stack = stackFileOf(cluster);
    await lose(stage, cluster, ['host-1', 'host-2', 'host-3', client.id]);

    const states = {
      'host-1': 'replaced',
      'host-2': 'returning',
      'host-3': 'gone',
      [client.id]: 'returning',
    } as const;
    const source = { source: 'saved', path: snapshotFile };
    const inventory = inventoryOf(cluster, states, { host: 'host-1', snapshot: source }, stackFile);
    const bundle = await compileBundle(cluster, inventory);
    await replaceHost(stage, cluster, 'host-1', bundle);
    const root = rootOf(recovery.machine);
    await cp(join(backup, 'snapshot.db'), join(root, snapshotFile));
    for (const name of ['certificates', 'generated.config.json']) {
      await cp(join(backup, name), join(data, name), { recursive: true });
    }
    await writeFile(join(root, stackFile), stack);
    const known = new Map([...baseline.known, ...late]);
    return recover(
      stage,
      { cluster, baseline: { ...baseline, known } },
      {
        bundle,
        story: {
          returning: ['host-2', client.id],
          before: async ({ role, host }) => {
            if (role === 'reattach') await handOverToken(cluster, 'host-1', host, 'manager');
            if (role === 'client-swarm') await handOverToken(cluster, 'host-1', host, 'worker');
          },
          options: ({ role }) =>
            role === 'reattach' || role === 'client-swarm' ? ['--swarm-token-file', tokenFile] : [],
        },
        expected: {
          hosts: ['host-1', 'host-2', client.id],
          replaced: ['host-1'],
          newSwarm: true,
          leftAlone: ['host-2'],
          lostKeys: [...late.keys()],
        },
      },
    );
  },
};
