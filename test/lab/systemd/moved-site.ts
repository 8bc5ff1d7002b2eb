// Scenarios in which disks survive, but no address does.

import assert from 'node:assert/strict';
import { createRecoverStep } from '../../../compiler/drill/operator/operator.ts';
import { type Host, moveHost } from '../cluster.ts';
import { findTable } from '../database-table.ts';
import { powerCut, until } from '../machines.ts';
import { createDatabase, runSql } from './database.ts';
import { bootMachine } from './machines.ts';
import { assertRecovered, followRecover, type Incident } from './operator.ts';

const fenced = '--fenced host-1,host-2,host-3';
const countSlots = "select count(*) from pg_replication_slots where slot_type = 'logical'";

const insert = (host: Host, port?: number) =>
  runSql(host, 'insert into orders values (gen_random_uuid())', port);

export async function moveSiteWithDatabase(incident: Incident): Promise<void> {
  const { servers } = incident;
  await createDatabase(incident, [
    { name: 'n1', host_ids: ['host-1', 'host-2'] },
    { name: 'n2', host_ids: ['host-3'] },
  ]);
  await createFirstOrder(servers[0], servers);
  await waitForCount(servers[1], countSlots, 1, 180);
  await Promise.all(servers.map((host) => powerCut(host.machine)));
  await bootAtNewAddresses(servers);

  await recoverSite(incident, fenced);
  await insertOnBothPrimaries(servers);
  await waitForOrders(servers, 3);
  await assertRecovered(incident);
}

/** The survivors have to replicate before the removal, because only one has the lost node's last row. */
export async function moveSiteAndLoseHost(incident: Incident): Promise<void> {
  const [promoted, lagging, lost] = incident.servers;
  const survivors = [promoted, lagging];
  const port = 5433;
  await createDatabase(incident, [
    { name: 'n1', host_ids: [lost.id, promoted.id] },
    { name: 'n2', host_ids: [lagging.id] },
    { name: 'n3', host_ids: [lost.id], port, patroni_port: 8889 },
  ]);
  await createFirstOrder(lost, survivors);
  await waitForCount(promoted, countSlots, 2, 180);
  await powerCut(lagging.machine);
  assert.notEqual(await insert(lost, port), null);
  await waitForOrders([promoted], 2);
  await Promise.all([promoted, lost].map((host) => powerCut(host.machine)));
  await bootAtNewAddresses(survivors);

  await recoverSite(incident, `${fenced} --retire ${lost.id}`);
  await insertOnBothPrimaries(survivors);
  await waitForOrders(survivors, 4);
}

async function createFirstOrder(primary: Host, readers: readonly Host[]): Promise<void> {
  await runSql(primary, 'create table orders (id uuid primary key)');
  assert.notEqual(await insert(primary), null);
  await waitForOrders(readers, 1);
}

async function insertOnBothPrimaries(hosts: readonly Host[]): Promise<void> {
  const results = await Promise.all(hosts.map((host) => insert(host)));
  assert.equal(results.filter((result) => result !== null).length, 2, 'each node has one primary');
}

async function waitForOrders(hosts: readonly Host[], count: number): Promise<void> {
  for (const host of hosts) await waitForCount(host, 'select count(*) from orders', count);
}

async function waitForCount(host: Host, query: string, count: number, seconds = 60): Promise<void> {
  const isReached = async () => (await runSql(host, query)) === String(count) || null;
  await until(`${query} to return ${count} on ${host.id}`, seconds, isReached);
}

async function bootAtNewAddresses(hosts: readonly Host[]): Promise<void> {
  for (const host of hosts) await moveHost(host);
  await Promise.all(hosts.map((host) => bootMachine(host.machine)));
}

async function recoverSite(incident: Incident, options: string): Promise<void> {
  const start = Date.now();
  // No machine replaces a host here.
  const runs = await followRecover(incident, createRecoverStep('host-1', options), ({ step }) => [
    { ...step, options: step.options.map((word) => (word === '--replace' ? '--retire' : word)) },
  ]);
  for (const { output } of runs) {
    assert.doesNotMatch(output, /to catch up with n\d \([4-9]\d of 90 s/u);
  }
  const seconds = Math.round((Date.now() - start) / 1000);
  const table = findTable(runs.at(-1)?.output ?? '');
  incident.note([`finished after ${seconds} s and ${runs.length} logins`, ...table].join('\n'));
}
