// Incidents in which hosts are destroyed. The operator types only what recover.sh has printed.

import assert from 'node:assert/strict';
import { copyFile } from 'node:fs/promises';
import { basename, join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { hostOf, moveHost } from '../cluster.ts';
import { copyIn, rootOf, run } from '../machines.ts';
import { lose, replaceHost, returnHosts, twoOfThree } from '../stage.ts';
import { followAdvice } from './advice.ts';
import { pullImages } from './cluster.ts';
import { type Database, runTask, withBackups } from './databases.ts';
import type { Incident } from './incident.ts';
import { probeArchive } from './oracle.ts';
import { type Situation, takeBackup } from './situations.ts';

const db1: Database = {
  id: 'db1',
  nodes: [1, 2, 3].map((n) => ({ name: `n${n}`, port: 5432, host_ids: [`host-${n}`] })),
  spec: withBackups,
};
const db2: Database = {
  id: 'db2',
  nodes: [{ name: 'n1', port: 5433, host_ids: ['host-1', 'host-3'] }],
};

export const replacements: readonly Situation[] = [
  { name: 'destroyed', run: twoHostsAreDestroyed, databases: [db1, db2] },
  { name: 'quorum-kept', run: oneHostIsDestroyed, databases: [db1] },
  { name: 'site-moved', run: siteMoves, databases: [db1, db2] },
  { name: 'site-lost', run: siteIsLost, databases: [db1] },
];

async function twoHostsAreDestroyed(incident: Incident): Promise<void> {
  await destroy(incident, twoOfThree);
  await followAdvice(
    incident,
    'host-1',
    '--fenced host-2,host-3 --no-partition --replace host-2,host-3',
  );
  await requireArchivedWal(incident);
}

/** The first addition is interrupted by the operator, and then fails for lack of a repository. */
async function oneHostIsDestroyed(incident: Incident): Promise<void> {
  const { cluster, type } = incident;
  await incident.pauseWrites();
  await destroy(incident, ['host-3']);
  await followAdvice(incident, 'host-3', '', {
    stopsBefore: ({ host, options }) => host === 'host-1' && !options.includes('--replace'),
  });
  const command = 'bash recover.sh --yes --writes-paused';
  // pgBackRest cannot create its stanza in a read-only folder.
  const obstruct = (script: string) => run(hostOf(cluster, 'host-1').machine, ['sh', '-c', script]);
  await obstruct('chmod 555 /mnt/shared/databases/db1');
  await type('host-1', `timeout --signal TERM 25 ${command}`, 124);
  assert.match(await type('host-1', command, 1), /the update of db1 failed/u);
  await obstruct('chmod 755 /mnt/shared/databases/db1');
  await followAdvice(incident, 'host-1', '--writes-paused');
  await requireArchivedWal(incident);
}

async function siteIsLost(incident: Incident): Promise<void> {
  const { cluster } = incident;
  const { machine } = hostOf(cluster, 'host-1');
  await runTask(cluster, 'db1', 'POST', '/v1/databases/db1/nodes/n1/backups', { type: 'full' });
  const backup = await takeBackup(incident);
  const copy = join(cluster.network.state.directory, basename(backup));
  await copyFile(join(rootOf(machine), backup), copy);
  // The rows since the backup are only in archived WAL.
  await incident.pauseWrites();
  await sleep(3000);
  await requireArchivedWal(incident);
  await destroy(incident, ['host-1', ...twoOfThree]);
  await copyIn(machine, copy, '/root/backup.tar');
  const options = '--from /root/backup.tar --fenced host-1,host-2,host-3 --replace host-2,host-3';
  const transcript = await followAdvice(incident, 'host-1', options);
  assert.match(transcript, /database db1 is restored to \d{4}-/u);
  await requireArchivedWal(incident);
}

/** Every disk survives, but no address does. */
async function siteMoves(incident: Incident): Promise<void> {
  const { stage, cluster } = incident;
  const hosts = ['host-1', ...twoOfThree];
  await incident.pauseWrites();
  await lose(stage, cluster, hosts);
  for (const host of cluster.hosts) await moveHost(host);
  await returnHosts(stage, cluster, hosts);
  await followAdvice(incident, 'host-1', `--fenced ${hosts.join()}`);
  await requireArchivedWal(incident);
}

/** Puts empty machines with new addresses in the place of these hosts, and waits until the cluster has noticed the loss. */
async function destroy(incident: Incident, hosts: readonly string[]): Promise<void> {
  const { stage, cluster, bundle } = incident;
  await lose(stage, cluster, hosts);
  const noticed = sleep(45_000);
  for (const host of hosts) {
    await moveHost(hostOf(cluster, host));
    await replaceHost(stage, cluster, host, bundle);
    await pullImages(cluster, host);
  }
  await noticed;
}

async function requireArchivedWal({ cluster }: Incident): Promise<void> {
  for (const node of db1.nodes) assert.deepEqual(await probeArchive(cluster, node), []);
}
