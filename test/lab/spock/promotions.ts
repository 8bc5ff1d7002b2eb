// Incidents in which the restored etcd names the wrong primary, or the API's status is misleading.

import assert from 'node:assert/strict';
import { setTimeout as sleep } from 'node:timers/promises';
import { hostOf, waitHealthy } from '../cluster.ts';
import { run, until } from '../machines.ts';
import { lose, returnHosts, twoOfThree } from '../stage.ts';
import {
  type Database,
  type DatabaseNode,
  query,
  queryInstance,
  runTask,
  withBackups,
} from './databases.ts';
import type { Incident } from './incident.ts';
import { bringBack, loseQuorum, type Situation, takeBackup } from './situations.ts';
import { type Commit, startWriter } from './writer.ts';

const recover = 'bash recover.sh --yes';
const restore = `${recover} --fenced host-2,host-3 --no-partition`;
const bulkRows = 50_000;

/** Two of Patroni's loops: by then, an instance that nothing holds has promoted itself. */
const secondsToSelfPromote = 20;

/** A database of one node. The first host starts as its primary. */
const pair = (id: string, port: number, host_ids: readonly string[]): Database => ({
  id,
  nodes: [{ name: 'n1', port, host_ids }],
});

const apart = pair('apart', 5432, ['host-2', 'host-3']);
const newestHere = pair('newest-here', 5433, ['host-2', 'host-1']);
const staleHere = pair('stale-here', 5432, ['host-1', 'host-2']);
const fenced = pair('fenced', 5432, ['host-2', 'host-1']);

const first = { name: 'n1', port: 5433, host_ids: ['host-1'] };
const second = { name: 'n2', port: 5434, host_ids: ['host-2'] };

export const promotions: readonly Situation[] = [
  {
    name: 'stale-first',
    databases: [apart, newestHere],
    run: (incident) => backupPredatesFailover(incident, ['host-2', 'host-3']),
  },
  {
    name: 'newest-first',
    databases: [apart],
    run: (incident) => backupPredatesFailover(incident, ['host-3', 'host-2']),
  },
  {
    name: 'stale-here',
    databases: [staleHere],
    run: (incident) => recoveryHostMissedFailover(incident, 'backup'),
  },
  {
    name: 'stale-survivor',
    databases: [staleHere],
    run: (incident) => recoveryHostMissedFailover(incident, 'own data'),
  },
  { name: 'rollback', databases: [fenced], run: rollbackFollowsPromotion },
  {
    name: 'unreplicated',
    databases: [{ id: 'db1', nodes: [first, second], spec: withBackups }],
    run: tableIsOutsideItsSet,
  },
];

async function backupPredatesFailover(
  incident: Incident,
  [early, late]: readonly [string, string],
): Promise<void> {
  const backup = await takeBackup(incident);
  await failOver(incident, 'host-2');
  await incident.withoutWrites(() => loseQuorum(incident, ['host-3']));
  await incident.type('host-1', `${restore} --from ${backup}`);
  await bringBack(incident, [early]);
  await verifyHeld({ ...incident, databases: [apart] }, early);
  await bringBack(incident, [late]);
  await finishWithBulkRows(incident);
}

/** The old primary runs on the recovery host, so its Patroni is the first to reach the restored etcd. */
export async function recoveryHostMissedFailover(
  incident: Incident,
  source: 'backup' | 'own data',
): Promise<void> {
  const { stage, cluster, type, withoutWrites } = incident;
  const from = source === 'backup' ? `--from ${await takeBackup(incident)}` : '';
  await failOver(incident, 'host-1');
  await withoutWrites(() => lose(stage, cluster, twoOfThree));
  await returnHosts(stage, cluster, ['host-1']);
  await type('host-1', `${restore} ${from}`);
  await verifyHeld(incident, 'host-1');
  await bringBack(incident, twoOfThree);
  await finishWithBulkRows(incident);
}

/** The old cluster's etcd still names the instance on host-2, which lacks the rows since the promotion. */
async function rollbackFollowsPromotion(incident: Incident): Promise<void> {
  const { stage, cluster, type, withoutWrites, secondsToCommit } = incident;
  await withoutWrites(() => loseQuorum(incident, twoOfThree));
  // The application's writer tries the lost host first, and waits 2 s for it.
  const commits: Commit[] = [];
  const direct = fenced.nodes.map((node) =>
    startWriter(cluster, { ...node, host_ids: ['host-1'] }, commits),
  );
  const began = Date.now();
  await type('host-1', restore);
  const seconds = await until('a commit', 120, async () =>
    commits[0] ? secondsToCommit(fenced.id) : null,
  );
  await Promise.all(direct.map((writer) => writer.stop()));
  const own = ((commits[0]?.at ?? Number.NaN) - began) / 1000;
  stage.note(
    `the replica of the fenced primary commits ${own} s after the first command, for the application ${seconds} s`,
  );
  await commitBulkRows(incident);

  const output = await type('host-1', 'bash rollback.sh --apply --drop-writes-since-restore');
  const start =
    /Then start the servers of the old cluster: (.*)/u.exec(output)?.[1] ?? assert.fail(output);
  await returnHosts(stage, cluster, twoOfThree);
  await type('host-1', start);
  await waitHealthy(cluster, hostOf(cluster, 'host-1'));
  assert.match(await type('host-1', recover), /The rollback is finished/u);
  await verifyBulkRows(incident);
}

/** A table in no replication set leaves every subscription `replicating`. */
async function tableIsOutsideItsSet(incident: Incident): Promise<void> {
  const { cluster, type } = incident;
  await rehearse(incident);
  await query(cluster, first, 'CREATE TABLE orders (id int PRIMARY KEY)');
  await query(cluster, second, "SELECT spock.repset_remove_table('default', 'orders')");
  await loseQuorum(incident, twoOfThree);
  await type('host-1', restore);
  await bringBack(incident, twoOfThree);
  const report = await type('host-1', recover, 75);
  assert.doesNotMatch(report, /db1 +ok|The recovery is finished/u);
  assert.match(report, /orders/u);

  await query(cluster, second, "SELECT spock.repset_add_table('default', 'orders')");
  assert.match(await type('host-1', recover), /db1 +(?:ok|REPAIR) +2\/2/u);
}

/** A rehearsal on the healthy cluster reports on its databases and their backups. */
async function rehearse(incident: Incident): Promise<void> {
  const { stage, cluster } = incident;
  await runTask(cluster, 'db1', 'POST', '/v1/databases/db1/nodes/n1/backups', { type: 'full' });
  await takeBackup(incident);
  const script = 'bash /root/recovery/before/rehearse.sh --apply 2>&1';
  const { stdout } = await run(hostOf(cluster, 'host-1').machine, ['sh', '-c', script]);
  assert.match(stdout, /db1/u);
  stage.note(stdout);
}

const nodesOf = ({ databases }: Incident): readonly DatabaseNode[] =>
  databases.flatMap(({ nodes }) => nodes);

/** Cuts the power of the primaries' host, and commits rows on the replicas that take over. */
async function failOver(incident: Incident, hostId: string): Promise<void> {
  const { stage, cluster, withoutWrites } = incident;
  await withoutWrites(() => lose(stage, cluster, [hostId]));
  await commitBulkRows(incident);
}

async function commitBulkRows(incident: Incident): Promise<void> {
  const sql = `CREATE TABLE bulk (id int PRIMARY KEY);
    INSERT INTO bulk SELECT generate_series(1, ${bulkRows})`;
  await Promise.all(nodesOf(incident).map((node) => query(incident.cluster, node, sql)));
  incident.stage.note(`${bulkRows} rows committed after the promotion`);
}

/** The instances on a host serve reads, and stay read-only while their peers are away. */
async function verifyHeld(incident: Incident, hostId: string): Promise<void> {
  const { stage, cluster, databases, secondsToCommit } = incident;
  for (const node of nodesOf(incident)) await queryInstance(cluster, node, hostId, 'SELECT 1');
  await sleep(secondsToSelfPromote * 1000);
  for (const { id } of databases) {
    assert.equal(secondsToCommit(id), null, `${id} accepted writes on ${hostId}`);
    stage.note(`${id} is held on ${hostId}: reads, but no write in ${secondsToSelfPromote} s`);
  }
}

async function finishWithBulkRows(incident: Incident): Promise<void> {
  const report = await incident.type('host-1', recover);
  for (const { id } of incident.databases) {
    assert.match(report, new RegExp(`${id} +ok +1/1 +1/1`, 'u'));
  }
  await verifyBulkRows(incident);
}

async function verifyBulkRows({ stage, cluster, databases }: Incident): Promise<void> {
  for (const { id, nodes } of databases) {
    for (const node of nodes) {
      for (const hostId of node.host_ids) {
        const [count] = await queryInstance(cluster, node, hostId, 'SELECT count(*) FROM bulk');
        assert.equal(Number(count), bulkRows, `the rows of ${id} on ${hostId}`);
        stage.note(`${id} has all ${bulkRows} rows on ${hostId}`);
      }
    }
  }
}
