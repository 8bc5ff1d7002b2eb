// The scenarios of the systemd lab.

import assert from 'node:assert/strict';
import { copyFile, readdir } from 'node:fs/promises';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { confirmFinished, createRecoverStep } from '../../../compiler/drill/operator/operator.ts';
import { ask, etcdctl, type Host, hostOf, membersOf, waitHealthy } from '../cluster.ts';
import { findTable } from '../database-table.ts';
import { attempt, copyIn, powerCut, rootOf, run, until } from '../machines.ts';
import { type ClusterOptions, enableControlPlane, replaceHost } from './cluster.ts';
import { createDatabase, runSql } from './database.ts';
import { cutPowerAtEveryStep } from './every-step.ts';
import { bootMachine, configFile, installPostgres, unit } from './machines.ts';
import { moveSiteAndLoseHost, moveSiteWithDatabase } from './moved-site.ts';
import { setUpAsNewUser } from './new-user.ts';
import {
  assertRecovered,
  copyBundle,
  cutPowerDuring,
  followRecover,
  type Incident,
  installTimers,
  loseQuorum,
  runScript,
  runTriage,
  takeStep,
  verifyRecovery,
} from './operator.ts';
import { recoverAfterPartition } from './partition.ts';
import { replaceHostWithNode } from './replaced-node.ts';
import { addServerAndUpgrade } from './second-day.ts';

export type Scenario = ClusterOptions & {
  readonly name: string;
  /** The recovery host, then the two servers that get lost. By default, host-1 recovers. */
  readonly order?: readonly [string, string, string];
  readonly run: (incident: Incident) => Promise<void>;
};

export const defaultScenario = 'start-guard';

export const scenarios: readonly Scenario[] = [
  { name: 'start-guard', distribution: 'rhel', ipv6: true, run: returnTogetherWithGuard },
  { name: 'both-return', distribution: 'debian', run: returnOneByOne },
  { name: 'old-quorum', distribution: 'debian', run: returnTogetherWithoutGuard },
  { name: 'one-replaced', distribution: 'rhel', clients: 1, run: replaceOneHost },
  { name: 'total-loss', distribution: 'debian', ipv6: true, run: restoreFromBackup },
  { name: 'power-cuts', distribution: 'debian', run: cutPowerInEveryPhase },
  {
    name: 'every-step',
    distribution: 'debian',
    run: (incident) => cutPowerAtEveryStep(incident, []),
  },
  {
    name: 'every-step-replaced',
    distribution: 'rhel',
    run: (incident) => cutPowerAtEveryStep(incident, ['host-2', 'host-3']),
  },
  { name: 'new-user', distribution: 'debian', run: setUpAsNewUser },
  { name: 'second-day', distribution: 'debian', run: addServerAndUpgrade },
  { name: 'undo', distribution: 'debian', run: rollBack },
  {
    name: 'database',
    distribution: 'rhel',
    order: ['host-2', 'host-1', 'host-3'],
    run: recoverWithDatabase,
  },
  {
    name: 'node-replaced',
    distribution: 'debian',
    timeZone: 'America/Los_Angeles',
    run: replaceHostWithNode,
  },
  { name: 'site-moved', distribution: 'debian', run: moveSiteWithDatabase },
  { name: 'moved-one-lost', distribution: 'debian', run: moveSiteAndLoseHost },
  { name: 'partition', distribution: 'debian', run: recoverAfterPartition },
  { name: 'stale-backup', distribution: 'debian', run: restoreBackupFromBeforeFailover },
];

const fenced = '--fenced host-2,host-3';
const recover = `recover.sh --yes ${fenced} --no-partition`;

const bootAll = (hosts: readonly Host[]) =>
  Promise.all(hosts.map((host) => bootMachine(host.machine)));

const secondsSince = (start: number) => ((Date.now() - start) / 1000).toFixed(1);

async function bringBack(incident: Incident, hosts: readonly Host[]): Promise<void> {
  for (const host of hosts) {
    await bootMachine(host.machine);
    await runScript(incident, host, 'recover.sh --yes');
  }
}

async function acceptsWrite(host: Host): Promise<boolean> {
  return (await etcdctl(host, ['put', '/plan-lab/probe', 'written'])).status === 0;
}

async function waitForPeerPort({ machine }: Host): Promise<void> {
  await until('the peer port of etcd', 60, async () => {
    const { stdout } = await run(machine, ['ss', '-Hltn', 'sport = :2380']);
    return stdout !== '' || null;
  });
}

async function countRefusals({ machine }: Host): Promise<number> {
  const { stdout } = await run(machine, ['journalctl', '--boot', '--identifier=bash']);
  return stdout.split('refusing to start').length - 1;
}

async function returnTogetherWithGuard(incident: Incident): Promise<void> {
  const { cluster, servers, note } = incident;
  const [survivor, ...lost] = servers;
  await installTimers(incident);
  await loseQuorum(incident);
  await runScript(incident, survivor, recover);

  await bootAll(lost);
  for (const host of lost) {
    await until('the start guard', 60, async () => (await countRefusals(host)) > 0 || null);
  }
  assert.deepEqual(await Promise.all(lost.map(acceptsWrite)), [false, false]);
  for (const { machine } of lost) {
    const { stdout } = await run(machine, ['systemctl', 'show', unit]);
    assert.match(stdout, /^ExecMainStartTimestampMonotonic=0$/mu);
  }
  note('both lost hosts were powered on at once; neither started, and neither accepted a write');
  const runs = await followRecover(incident, createRecoverStep(lost[0].id));
  assert.deepEqual(
    runs.map(({ host }) => host),
    ['host-2', 'host-3', 'host-1'],
  );
  await assertRecovered(incident);
  await confirmFinished((step) => takeStep(incident, step), createRecoverStep(survivor.id));

  await Promise.all(servers.map((host) => powerCut(host.machine)));
  await bootAll(lost);
  await waitHealthy(cluster, lost[0], ['host-2', 'host-3']);
  await bootMachine(survivor.machine);
  await waitHealthy(cluster, survivor);
  assert.deepEqual(await Promise.all(servers.map(countRefusals)), [0, 0, 0]);
  note('the guard allowed a cold start, and a start next to a running cluster');

  await runScript(incident, survivor, 'before/install-timer.sh --apply --remove');
  const { stdout } = await run(survivor.machine, ['systemctl', 'show', unit]);
  assert.doesNotMatch(stdout, /plan-start-guard/u);
}

/** The benchmark. Times include the boot of the lost hosts. */
async function returnOneByOne(incident: Incident): Promise<void> {
  const { cluster, servers, note } = incident;
  const [survivor, ...lost] = servers;
  await loseQuorum(incident);
  const start = Date.now();
  const [api] = await Promise.all([
    until('the API', 300, async () => {
      const { status } = await ask(cluster, survivor, 'GET', '/v1/hosts', undefined, 1);
      return status === 200 ? secondsSince(start) : null;
    }),
    runScript(incident, survivor, recover),
  ]);
  await bringBack(incident, lost);
  await runScript(incident, survivor, 'recover.sh --yes');
  note(`API after ${api} s, everything verified after ${secondsSince(start)} s`);
  await assertRecovered(incident);
  for (const host of servers) await runScript(incident, host, 'recover.sh --status');
}

async function returnTogetherWithoutGuard(incident: Incident): Promise<void> {
  const [survivor, ...lost] = incident.servers;
  await loseQuorum(incident);
  await runScript(incident, survivor, recover);
  await bootAll(lost);
  await until('the old quorum', 60, async () => (await acceptsWrite(lost[0])) || null);

  assert.match(
    await runScript(incident, survivor, `${survivor.id}/8-verify.sh --apply`, 78),
    /split brain/u,
  );
  assert.match(await runScript(incident, lost[0], 'recover.sh --yes'), /split brain/u);
  assert.equal(await acceptsWrite(lost[1]), false);
  incident.note(
    'the verification refused; the first returning host reported the old quorum and ended it',
  );
  await runScript(incident, lost[1], 'recover.sh --yes');
  await verifyRecovery(incident);
}

async function replaceOneHost(incident: Incident): Promise<void> {
  const { cluster, servers, note } = incident;
  const [survivor, returning, replaced] = servers;
  await loseQuorum(incident);
  await runScript(incident, survivor, recover);
  await bringBack(incident, [returning]);
  await runScript(incident, hostOf(cluster, 'host-4'), 'recover.sh --yes');
  await replaceHost(cluster, replaced);
  await enableControlPlane(cluster, replaced);
  await copyBundle(cluster, replaced);
  assert.match(await runScript(incident, replaced, 'recover.sh --yes'), /--replace host-3/u);
  await runScript(incident, survivor, 'recover.sh --yes --replace host-3');

  assert.match(await runScript(incident, replaced, 'recover.sh --yes', 69), /Postgres/u);
  assert.equal((await membersOf(survivor)).length, 2);
  note('a machine without Postgres was refused before it joined');

  await installPostgres(replaced.machine, cluster.distribution);
  await runScript(incident, replaced, 'recover.sh --yes');
  await verifyRecovery(incident);
}

async function restoreFromBackup(incident: Incident): Promise<void> {
  const { cluster, servers, note } = incident;
  const [first, ...others] = servers;
  await runScript(incident, first, 'before/install-timer.sh --apply');
  await runScript(incident, first, 'before/rehearse.sh --apply');
  await runTriage(incident, first, 0);
  const report = await runScript(incident, first, 'before/watch.sh', 1);
  assert.match(report, /^WARNING: no off-host copy found[^;]*; 3 of 3 voters healthy/u);
  const folder = join(rootOf(first.machine), first.dataDirectory, 'plan-recovery/snapshots');
  const archive = (await readdir(folder)).find((name) => name.endsWith('.tar'));
  assert(archive !== undefined, `no archive in ${folder}`);
  const offHost = join(cluster.network.state.directory, archive);
  await copyFile(join(folder, archive), offHost);

  for (const host of servers) {
    await powerCut(host.machine);
    await replaceHost(cluster, host);
    await installPostgres(host.machine, cluster.distribution);
    await copyBundle(cluster, host);
  }
  await copyIn(first.machine, offHost, `/root/${archive}`);
  await runScript(incident, first, `${recover} --from /root/${archive}`);
  assert.match((await run(first.machine, ['cat', configFile])).stdout, /peer_addresses/u);
  note('a new machine with the default config.json serves the cluster from one archive');
  await runScript(incident, first, 'recover.sh --yes --replace host-2,host-3');
  for (const host of others) {
    await enableControlPlane(cluster, host);
    await runScript(incident, host, 'recover.sh --yes');
  }
  await verifyRecovery(incident);
}

async function cutPowerInEveryPhase(incident: Incident): Promise<void> {
  const [survivor, ...lost] = incident.servers;
  const { machine } = survivor;
  await loseQuorum(incident);
  // Each attempt is cut off as soon as it prints this, so it gets a little further than the last.
  const cuts = [
    { at: 'Save and verify a snapshot', unitAfterBoot: 'active' },
    { at: 'run: systemctl kill', unitAfterBoot: 'inactive' },
    { at: 'Restore the snapshot as', unitAfterBoot: 'inactive' },
    { at: '/before/etcd', unitAfterBoot: 'inactive' },
    { at: 'Give running databases', unitAfterBoot: 'inactive' },
    { at: 'run: systemctl start', unitAfterBoot: 'active' },
  ];
  for (const { at, unitAfterBoot } of cuts) {
    await cutPowerDuring(incident, survivor, `${recover} --verbose`, at);
    await bootMachine(machine);
    await attempt(machine, ['systemctl', 'is-system-running', '--wait']);
    const { stdout } = await attempt(machine, ['systemctl', 'is-active', unit]);
    assert.equal(stdout.trim(), unitAfterBoot, `the unit after a power cut at "${at}"`);
    if (unitAfterBoot === 'active') await waitForPeerPort(survivor);
    incident.note(`power cut at "${at}": the unit is ${unitAfterBoot} after the reboot`);
  }
  await runScript(incident, survivor, recover);
  await bootMachine(lost[0].machine);
  await cutPowerDuring(incident, lost[0], 'recover.sh --yes', 'which joins through');
  await bringBack(incident, lost);
  await verifyRecovery(incident);
}

async function rollBack(incident: Incident): Promise<void> {
  const [survivor, ...lost] = incident.servers;
  await installTimers(incident);
  await loseQuorum(incident);
  await runScript(incident, survivor, recover);
  const undo = 'rollback.sh --apply --drop-writes-since-restore';
  const [startCommand] = /rm -f .*/u.exec(await runScript(incident, survivor, undo)) ?? [];
  assert(startCommand !== undefined, 'the rollback prints how to start the old member');
  assert.notEqual((await attempt(survivor.machine, ['systemctl', 'start', unit])).status, 0);
  await run(survivor.machine, ['bash', '-c', startCommand]);
  await bootAll(lost);
  await assertRecovered(incident);
  incident.note('the old cluster runs again after a rollback');
}

async function recoverWithDatabase(incident: Incident): Promise<void> {
  const [survivor, ...lost] = incident.servers;
  const insert = () => runSql(survivor, 'insert into orders values (gen_random_uuid())');
  const countRows = (host: Host) => runSql(host, 'select count(*) from orders');
  // Node n1 has a replica, so Patroni demotes its primary when etcd loses quorum.
  await createDatabase(incident, [
    { name: 'n1', host_ids: [survivor.id, lost[0].id] },
    { name: 'n2', host_ids: [lost[1].id] },
  ]);
  await runSql(survivor, 'create table orders (id uuid primary key)');
  assert.notEqual(await insert(), null);
  await installTimers(incident);
  await loseQuorum(incident);
  await until('Patroni to demote the primary', 120, async () => !(await insert()) || null);
  await runTriage(incident, survivor, 3);

  const start = Date.now();
  const [writable] = await Promise.all([
    until('a writable primary', 300, async () => ((await insert()) ? secondsSince(start) : null)),
    runScript(
      incident,
      survivor,
      `recover.sh --yes --fenced ${lost.map(({ id }) => id)} --no-partition`,
    ),
  ]);
  incident.note(`Postgres was read-only, and writable again after ${writable} s`);
  await bringBack(incident, lost);
  await verifyRecovery(incident);
  const rows = await countRows(survivor);
  assert(Number(rows) >= 2);
  for (const host of lost) {
    await until(`the rows on ${host.id}`, 60, async () => (await countRows(host)) === rows || null);
  }
  incident.note(`the replica and the second Spock node have all ${rows} rows`);
}

/** The old primary returns first, without the rows that its successor committed. */
async function restoreBackupFromBeforeFailover(incident: Incident): Promise<void> {
  const { servers, note } = incident;
  const [survivor, stale, newest] = servers;
  const isReplica = (host: Host) => runSql(host, 'select pg_is_in_recovery()');
  const countRows = (host: Host) => runSql(host, 'select count(*) from orders');
  await createDatabase(incident, [{ name: 'n1', host_ids: [stale.id, newest.id] }]);
  await runSql(stale, 'create table orders (id int primary key)');
  await until('the table on the replica', 60, () => countRows(newest));
  const output = await runScript(incident, survivor, 'before/backup.sh --apply');
  const backup = /Saved: (\S+)/u.exec(output)?.[1] ?? assert.fail(output);
  await powerCut(stale.machine);
  await until('a commit after the failover', 120, () =>
    runSql(newest, 'insert into orders select generate_series(1, 50000)'),
  );
  await loseQuorum(incident);

  await runScript(incident, survivor, `${recover} --from ${backup}`);
  await bringBack(incident, [stale]);
  await until('the old primary to serve reads', 120, () => isReplica(stale));
  await sleep(20_000); // two of Patroni's loops
  assert.equal(await isReplica(stale), 't', 'the old primary has promoted itself');
  note(`${stale.id} is held, and serves reads`);
  await bringBack(incident, [newest]);
  for (const host of [newest, stale]) {
    await until(
      `all rows on ${host.id}`,
      90,
      async () => (await countRows(host)) === '50000' || null,
    );
  }
  assert.deepEqual([await isReplica(stale), await isReplica(newest)], ['t', 'f']);
  // Postgres only accepts the scripts' queries from the database's own hosts, and host-1 is none of them.
  const skipped = await runScript(incident, survivor, 'recover.sh --yes --skip-verification shop');
  assert.match(skipped, /shop +NOT VERIFIED/u);
  await runScript(incident, newest, 'recover.sh --yes');
  const report = await runScript(incident, survivor, 'recover.sh --yes');
  assert.match(report, /shop +ok/u);
  note(['both instances have all 50000 rows', ...findTable(report)].join('\n'));
  await assertRecovered(incident);
}
