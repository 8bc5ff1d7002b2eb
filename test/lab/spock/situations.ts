// The incidents that the Spock scenarios go through. Each starts and ends with three healthy hosts.

import assert from 'node:assert/strict';
import { basename, join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { handOverToken, hostOf } from '../cluster.ts';
import { copyIn, rootOf, run } from '../machines.ts';
import { lose, replaceHost, returnHosts, twoOfThree } from '../stage.ts';
import { followAdvice } from './advice.ts';
import { pullImages } from './cluster.ts';
import { type Database, query, runTask } from './databases.ts';
import type { Incident } from './incident.ts';
import { createDatabase } from './ordinary.ts';

export type Situation = {
  readonly name: string;
  readonly run: (incident: Incident) => Promise<void>;
  /** The databases that are written to, if not the usual two. */
  readonly databases?: readonly Database[];
  /** The nodes that are expected to miss rows, as DATABASE/NODE. */
  readonly behind?: readonly string[];
};

const recover = 'bash recover.sh --yes';
const restore = `${recover} --fenced host-2,host-3 --no-partition`;

/** The primary of n1 is on a host that will be lost, and its replica on the survivor. */
const provider = { name: 'n1', port: 5432, host_ids: ['host-2', 'host-1'] };
const subscriber = { name: 'n2', port: 5433, host_ids: ['host-1'] };

export const situations: readonly Situation[] = [
  { name: 'return', run: bothHostsReturn },
  { name: 'replaced', run: oneHostIsReplaced },
  { name: 'new-swarm', run: swarmIsLost },
  { name: 'old-backup', run: backupIsOlder },
  { name: 'new-machine', run: recoveryHostIsReplaced },
  {
    name: 'failover',
    run: replicaLacksItsSlot,
    databases: [{ id: 'db1', nodes: [provider, subscriber] }],
    behind: ['db1/n2'],
  },
  {
    name: 'last-node',
    run: databaseLosesEveryNode,
    databases: [{ id: 'db1', nodes: [subscriber] }],
  },
];

async function bothHostsReturn(incident: Incident): Promise<void> {
  await loseQuorum(incident, twoOfThree);
  await incident.type('host-1', restore);
  await bringBack(incident, twoOfThree);
  assert.match(await incident.type('host-1', recover), /db1 +ok +3\/3 +- +6\/6/u);
}

async function oneHostIsReplaced(incident: Incident): Promise<void> {
  const { stage, cluster, bundle, type } = incident;
  // From here on, the rows of n3 only reach n1.
  await lose(stage, cluster, ['host-2']);
  await sleep(10_000);
  await loseQuorum(incident, ['host-3']);
  await type('host-1', restore);
  await bringBack(incident, ['host-2']);
  const removal = await type('host-1', `${recover} --replace host-3`);
  assert.match(removal, /n1 is the most complete copy of n3 .*Repaired the rows .* on n2/su);
  await replaceHost(stage, cluster, 'host-3', bundle);
  await pullImages(cluster, 'host-3');
  await bringBack(incident, ['host-3']);
  assert.match(await reAdd(incident, ''), /db1 +ok +3\/3/u);
}

async function swarmIsLost(incident: Incident): Promise<void> {
  const { cluster, type } = incident;
  await takeBackup(incident);
  await loseQuorum(incident, twoOfThree);
  await run(hostOf(cluster, 'host-1').machine, ['docker', 'swarm', 'leave', '--force']);
  assert.match(await type('host-1', restore), /Recreated network db1-database/u);
  await bringBack(incident, twoOfThree);
  await type('host-1', recover);
}

async function backupIsOlder(incident: Incident): Promise<void> {
  const { cluster, type } = incident;
  const node = { name: 'n1', port: 5441, host_ids: ['host-2'] };
  const created: Database = { id: 'created', nodes: [node] };
  await createDatabase(cluster, { id: 'deleted', nodes: [{ ...node, port: 5440 }] });
  const backup = await takeBackup(incident);
  await runTask(cluster, 'deleted', 'DELETE', '/v1/databases/deleted');
  await createDatabase(cluster, created);
  const rows = await query(
    cluster,
    node,
    'INSERT INTO writes VALUES (gen_random_uuid()) RETURNING id',
  );
  await loseQuorum(incident, twoOfThree);
  assert.match(
    await type('host-1', `${restore} --from ${backup}`),
    /database created was created after/u,
  );
  await bringBack(incident, twoOfThree);

  // The operator pastes both remedies from the report.
  const report = await type('host-1', recover, 75);
  const remedy = (pattern: RegExp): string =>
    pattern.exec(report)?.[1] ?? assert.fail(`no ${pattern} in ${report}`);
  await type('host-1', `${remedy(/run: (.* --delete-database deleted)$/mu)} --yes`, 75);
  await type('host-1', remedy(/To adopt its data, run "(.*?)"/u));
  await sleep(15_000); // The removed container holds its port until it has stopped.
  await createDatabase(cluster, created);
  assert.deepEqual(await query(cluster, node, 'SELECT id FROM writes'), rows);
  await type('host-1', recover);
  await runTask(cluster, 'created', 'DELETE', '/v1/databases/created');
}

async function recoveryHostIsReplaced(incident: Incident): Promise<void> {
  const { stage, cluster, bundle, type } = incident;
  const { machine } = hostOf(cluster, 'host-1');
  const backup = await takeBackup(incident);
  const offHost = hostOf(cluster, 'host-2').machine;
  const copy = `/srv/${basename(backup)}`;
  await copyIn(offHost, join(rootOf(machine), backup), copy);
  await lose(stage, cluster, ['host-1']);
  await lose(stage, cluster, twoOfThree);
  await replaceHost(stage, cluster, 'host-1', bundle);
  await pullImages(cluster, 'host-1');
  await copyIn(machine, join(rootOf(offHost), copy), copy);
  await type('host-1', `${restore} --from ${copy}`);
  await bringBack(incident, twoOfThree);
  // The scripts cannot know that the disk with the primary of db2 is lost for good.
  assert.match(await type('host-1', recover, 75), /--promote db2/u);
  await reAdd(incident, '--promote db2 --accept-divergence db1');
}

async function replicaLacksItsSlot(incident: Incident): Promise<void> {
  const { cluster, type } = incident;
  const [slot] = await query(cluster, subscriber, 'SELECT sub_slot_name FROM spock.subscription');
  await loseQuorum(incident, twoOfThree);
  await type('host-1', restore);
  // The scripts give a promoted replica its slots, so this stands for a failover that they had no part in.
  await query(
    cluster,
    provider,
    `SELECT pg_terminate_backend(active_pid, 5000), pg_drop_replication_slot(slot_name)
      FROM pg_replication_slots WHERE slot_name = '${slot}'`,
  );
  await bringBack(incident, twoOfThree);
  const report = await type('host-1', recover, 75);
  assert.match(report, /db1 +BROKEN .* replication from n1 to n2 is down/u);
  assert.match(
    await followAdvice(incident, 'host-1', ''),
    /db1 +REPAIR +2\/2 +1\/1 +2\/2 .*n2 may be missing rows of n1/su,
  );
}

async function databaseLosesEveryNode(incident: Incident): Promise<void> {
  const { stage, cluster, bundle, type } = incident;
  const lost: Database = { id: 'lost', nodes: [{ name: 'n1', port: 5440, host_ids: twoOfThree }] };
  await createDatabase(cluster, lost);
  await loseQuorum(incident, twoOfThree);
  await type('host-1', restore);
  const remove = `${recover} --replace host-2,host-3`;
  assert.match(await type('host-1', remove, 78), /add --delete-database lost/u);
  await type('host-1', `${remove} --delete-database lost`);
  for (const host of twoOfThree) {
    await replaceHost(stage, cluster, host, bundle);
    await pullImages(cluster, host);
    await bringBack(incident, [host]);
  }
  // Nothing of the old database may be in the way of a new one with its id.
  await createDatabase(cluster, lost);
  assert.match(await type('host-1', recover), /lost +ok +1\/1 +1\/1/u);
}

/** The operator logs in a minute later. By then, nodes that have a replica are read-only. */
export async function loseQuorum(
  { stage, cluster }: Incident,
  hosts: readonly string[],
): Promise<void> {
  await lose(stage, cluster, hosts);
  await sleep(60_000);
}

export async function bringBack(
  { stage, cluster, type }: Incident,
  hosts: readonly string[],
): Promise<void> {
  for (const host of hosts) {
    await handOverToken(cluster, 'host-1', host, 'manager');
    await returnHosts(stage, cluster, [host]);
    await type(host, `${recover} --swarm-token-file /root/swarm-token`);
  }
}

/** Returns the path of a new backup on a host. */
export async function takeBackup(
  { cluster, record }: Incident,
  hostId = 'host-1',
): Promise<string> {
  const { machine, dataDirectory } = hostOf(cluster, hostId);
  const script = '/root/recovery/before/backup.sh';
  const { stdout, stderr, seconds } = await run(machine, ['bash', script, '--apply']);
  await record(`${hostId} has taken a backup (${seconds.toFixed(0)} s)`, `${stdout}${stderr}\n`);
  const status = `${dataDirectory}/plan-recovery/backup`;
  return (await run(machine, ['sed', '-n', 's/^file //p', status])).stdout.trim();
}

async function reAdd(incident: Incident, options: string): Promise<string> {
  const output = await followAdvice(incident, 'host-1', options);
  assert.doesNotMatch(output, /--writes-paused/u);
  assert.doesNotMatch(output, /could not/u);
  for (const { machine, dataDirectory } of incident.cluster.hosts) {
    const count = `grep -hc ':2379$' ${dataDirectory}/instances/*/configs/patroni.yaml | sort -u`;
    const { stdout } = await run(machine, ['sh', '-c', count]);
    assert.equal(stdout, '3\n', `every Patroni on ${machine.name} lists three etcd members`);
  }
  return output;
}
