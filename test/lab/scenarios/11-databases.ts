// Scenario 11: databases that survive the loss, written to throughout; with the token window,
// without it to show what the window is for, and with a Swarm worker that is late.

import assert from 'node:assert/strict';
import { setTimeout as sleep } from 'node:timers/promises';
import { type Cluster, type Host, hostOf, waitHealthy } from '../cluster.ts';
import { installDatabases } from '../databases/install.ts';
import { dynamic } from '../databases/layout.ts';
import {
  createPair,
  findContainer,
  loginsOf,
  type Pair,
  readLastLogs,
  restartPatroni,
} from '../databases/pair.ts';
import { ageRaftIndex } from '../databases/raft-index.ts';
import {
  firstWrite,
  isReadOnly,
  type Sample,
  samplesBetween,
  verifyNothingLost,
  type Watch,
  watchApi,
  watchDatabase,
} from '../databases/watch.ts';
import { run, until } from '../machines.ts';
import type { Operator } from '../operator.ts';
import {
  lose,
  type Outcome,
  type Prepared,
  prepare,
  recover,
  type Scenario,
  type Stage,
  servers,
} from '../stage.ts';
import { delayWorker, pointAtManager } from '../workers.ts';

/** A raft index that the restored etcd cannot reach within a scenario. */
const oldIndex = 20_000;

/** The longest that a database takes to turn read-only: the ttl, plus a restart. */
const secondsToNotice = 60;

/**
 * When an operator can be there at the earliest. For up to 40 s after its loss of quorum Swarm has not
 * noticed it, and `docker info` takes 20 s (measured), which says nothing about a recovery.
 */
const secondsToLogIn = 45;

/** How long after phase 4 hosts and databases may take to reach etcd on a busy computer. */
const secondsToReport = 60;

/** From Patroni's decision to a Postgres that takes writes. */
const secondsToPromote = 5;

/**
 * How long the database is watched after phase 4 if there was no token window: until the old
 * leader has had to renew its lock, plus one ttl.
 */
const secondsWithout = 60;

/** A monitored cluster with a database on its two clients, at the moment of the loss. */
type Incident = {
  readonly prepared: Prepared;
  readonly pair: Pair;
  readonly watch: Watch;
  readonly lostAt: number;
  /** Containers of the clients' Control Planes, before the loss. */
  readonly containers: ReadonlyMap<string, string>;
  /** How many times each instance had logged in to etcd before the loss. */
  readonly logins: readonly number[];
};

export const databasesSurvive: Scenario = {
  name: '11',
  title: 'databases survive: writable within seconds of phase 3, and from then on',
  generation: '1.0',
  long: true,
  run: async (stage) => {
    const incident = await causeIncident(stage, 'closed');
    return watched(incident, async () => {
      const { prepared, pair, watch } = incident;
      const api = watchApi(prepared.cluster, hostOf(prepared.cluster, 'host-1'));
      const ofPhase4: string[] = [];
      const outcome = await recovery(stage, incident, {}, async () => {
        ofPhase4.push(await verifyClientsUntouched(incident), await verifyLoggedInAgain(incident));
      }).finally(api.stop);
      await watch.stop();
      const began = firstApply(outcome.operator);
      const writable = writableAfter(incident, began);
      for (const one of outcome.operator.runs.slice(0, 4)) stage.note(one.output);
      const phase3 = endOf(outcome.operator, '3-rewrite');
      const late = (writable - phase3) / 1000;
      if (late > 5) throw new Error(`writable only ${late.toFixed(1)} s after the end of phase 3`);
      const ready = api.answers.find((answer) => answer.ready && answer.at > began)?.at ?? null;
      if (ready === null) throw new Error('the API never answered');
      printTimes(stage, incident, [
        ['first --apply to writable', writable - began],
        ['first --apply to the API', ready - began],
        ['end of phase 3 to writable', writable - phase3],
      ]);
      const proofs = [
        ...outcome.proofs,
        ...ofPhase4,
        verifySteady(watch.samples, writable, { from: phase3, until: ready }),
        await verifyNothingLost(pair, watch.samples),
      ];
      return { ...outcome, proofs };
    });
  },
};

export const databasesWithoutWindow: Scenario = {
  name: '11-0',
  title: 'the same with tokenWindow 0: read-only until each survivor is restarted',
  generation: '1.0',
  extra: true,
  run: async (stage) => {
    const incident = await causeIncident(stage, 'silent');
    return watched(incident, async () => {
      const { pair, watch } = incident;
      let restarted = 0;
      let hung = '';
      const outcome = await recovery(stage, incident, { tokenWindow: 0 }, async () => {
        await sleep(secondsWithout * 1000);
        hung = await verifyHung(incident);
        stage.note(`${hung}; restarting the database`);
        restarted = Date.now();
        await Promise.all(pair.instances.map((instance) => restartPatroni(instance)));
        await until('a write after the restart', 60, async () =>
          firstWrite(samplesBetween(watch.samples, restarted, Date.now())),
        );
      });
      await watch.stop();
      const writable = writableAfter(incident, restarted);
      printTimes(stage, incident, [
        ['first --apply to writable', writable - firstApply(outcome.operator)],
        ['restart of the database to writable', writable - restarted],
      ]);
      const proofs = [
        ...outcome.proofs,
        `${hung}, until its Patroni was restarted`,
        verifySteady(watch.samples, writable),
        await verifyNothingLost(pair, watch.samples),
      ];
      return { ...outcome, proofs };
    });
  },
};

export const lateWorker: Scenario = {
  name: '11-late',
  title: "the primary's Swarm worker is late: Docker restarts it, and no commit is lost",
  generation: '1.0',
  extra: true,
  run: async (stage) => {
    const incident = await causeIncident(stage, 'closed');
    return watched(incident, async () => {
      const { prepared, pair, watch } = incident;
      const [primary] = pair.instances;
      assert(primary);
      const container = await findContainer(primary);
      const [outcome] = await Promise.all([
        recover(stage, prepared, {}),
        delayWorker(primary.host, hostOf(prepared.cluster, 'host-1')),
      ]);
      await waitForSteadyWrites(watch);
      await watch.stop();
      const replacement = await findContainer(primary);
      assert.notEqual(replacement, '', 'the old primary has no container');
      assert.notEqual(replacement, container, 'Docker has not restarted the old primary');
      const writable = writableAfter(incident, firstApply(outcome.operator));
      const failed = watch.samples.filter(({ at, written }) => at > writable && written === null);
      stage.note(describeFailedWrites(failed, writable));
      const proofs = [...outcome.proofs, await verifyNothingLost(pair, watch.samples)];
      return { ...outcome, proofs };
    });
  },
};

/**
 * How connections to the lost machines end. With a power cut they fall silent, and a client of
 * gRPC that has sent a request on one (the Control Plane's has no keepalive) hangs on it for some 15
 * minutes, until TCP gives up: measured with 0.9.0, whatever was done about login tokens. Where the
 * processes ended before their machine, connections are closed and clients look elsewhere.
 */
type Loss = 'silent' | 'closed';

/** Builds everything, loses two servers and waits until the database is read-only. */
async function causeIncident(stage: Stage, loss: Loss): Promise<Incident> {
  const clients = [4, 5].map((number) => ({
    id: `host-${number}`,
    number,
    mode: 'client' as const,
  }));
  const made: Pair[] = [];
  const prepared = await prepare(stage, [...servers(3), ...clients], {
    fill: async (cluster) => {
      const software = await installDatabases();
      await ageRaftIndex(hostOf(cluster, 'host-1'), oldIndex);
      const hosts = clients.map(({ id }) => hostOf(cluster, id));
      for (const host of hosts) await forceNewLogin(cluster, host);
      made.push(await createPair(cluster, software, hosts));
    },
  });
  const [pair] = made;
  if (pair === undefined) throw new Error('no database was made');
  const { cluster } = prepared;
  const containers = new Map<string, string>();
  for (const { host } of pair.instances) containers.set(host.id, await containerOf(host));
  const logins = await Promise.all(pair.instances.map(loginsOf));
  const watch = await watchDatabase(pair);
  await waitForSteadyWrites(watch);
  for (const { host } of pair.instances) await pointAtManager(host, hostOf(cluster, 'host-1'));
  const lostAt = Date.now();
  const lost = ['host-2', 'host-3'];
  if (loss === 'closed') {
    await Promise.all(lost.map((id) => endControlPlane(hostOf(cluster, id))));
  }
  await lose(stage, cluster, lost);
  const incident = { prepared, pair, watch, lostAt, containers, logins };
  return watched(incident, async () => {
    await until('a read-only database', secondsToNotice, async () =>
      readOnlySince(watch.samples, lostAt),
    );
    stage.note(`read-only ${secondsToReadOnly(incident).toFixed(1)} s after the loss`);
    await sleep(Math.max(0, lostAt + secondsToLogIn * 1000 - Date.now()));
    return incident;
  });
}

async function waitForSteadyWrites(watch: Watch): Promise<void> {
  await until('ten writes in a row', 60, async () => {
    const last = watch.samples.slice(-10);
    return last.length === 10 && last.every((sample) => sample.written !== null) ? true : null;
  });
}

/** A failure of the recovery ends the watch, and is reported with what Patroni has logged. */
async function watched<T>(incident: Incident, work: () => Promise<T>): Promise<T> {
  try {
    return await work();
  } catch (error) {
    await incident.watch.stop();
    const logs = await Promise.all(incident.pair.instances.map((one) => readLastLogs(one)));
    const message = error instanceof Error ? error.message : String(error);
    const last = incident.watch.samples.slice(-5).map((sample) => JSON.stringify(sample));
    throw new Error([message, ...logs, '--- last seen of the database', ...last].join('\n'));
  }
}

function recovery(
  stage: Stage,
  incident: Incident,
  settings: Readonly<Record<string, unknown>>,
  afterPhase4: () => Promise<void>,
): Promise<Outcome & { readonly operator: Operator }> {
  const { prepared } = incident;
  return recover(stage, prepared, {
    recovery: settings,
    story: {
      after: async ({ role }) => {
        if (role === 'start') await afterPhase4();
      },
    },
  });
}

/** Kills a host's Control Plane while its machine is still there to close the connections. */
async function endControlPlane(host: Host): Promise<void> {
  await run(host.machine, ['docker', 'kill', await containerOf(host)]);
}

/** A client that logs in again holds a token of today's raft index. */
async function forceNewLogin(cluster: Cluster, host: Host): Promise<void> {
  const before = await containerOf(host);
  await endControlPlane(host);
  await until(`another container of ${host.service}`, 60, async () => {
    const now = await containerOf(host).catch(() => before);
    return now === before ? null : now;
  });
  await waitHealthy(cluster, host);
}

async function listContainers(host: Host): Promise<readonly string[]> {
  const service = `label=com.docker.swarm.service.name=${host.service}`;
  const answer = await run(host.machine, ['docker', 'ps', '--quiet', '--filter', service]);
  return answer.stdout.trim().split('\n').filter(Boolean);
}

/** Id of the one running container of a host's Control Plane. */
async function containerOf(host: Host): Promise<string> {
  const ids = await listContainers(host);
  if (ids.length !== 1) throw new Error(`${host.id} runs ${ids.length} Control Planes`);
  return ids[0] ?? '';
}

/**
 * The clients' Control Planes are fresh and healthy soon after phase 4. A process that was without etcd
 * for long may have ended and been started again by Swarm; how many are those of before the loss is said.
 */
async function verifyClientsUntouched(incident: Incident): Promise<string> {
  const { cluster } = incident.prepared;
  const ids = [...incident.containers.keys()];
  const began = Date.now();
  await waitHealthy(cluster, hostOf(cluster, 'host-1'), ids, secondsToReport);
  const seconds = ((Date.now() - began) / 1000).toFixed(0);
  let kept = 0;
  for (const [id, container] of incident.containers) {
    // Phase 4 does not wait for the clients that it restarts, so one may be between two containers.
    const now = await listContainers(hostOf(cluster, id));
    if (now.includes(container)) kept += 1;
  }
  return (
    `${ids.join(', ')} fresh ${seconds} s after phase 4, ` +
    `${kept} of them as the process of before the loss`
  );
}

/** What the window is for: every instance has logged in to etcd again, by its own log. */
async function verifyLoggedInAgain({ pair, logins }: Incident): Promise<string> {
  const names = pair.instances.map(({ host }) => host.id);
  let held = names;
  const none = async () => {
    const now = await Promise.all(pair.instances.map(loginsOf));
    held = names.filter((_, index) => (now[index] ?? 0) <= (logins[index] ?? 0));
    return held.length === 0 || null;
  };
  await until('logins', secondsToReport, none).catch(() => {
    throw new Error(`not logged in again: the database on ${held.join(', ')}`);
  });
  return `the databases on ${names.join(', ')} logged in to etcd again`;
}

/**
 * Without a window no instance logs in again, and nobody can write: for a ttl and more at the end.
 *
 * A leader may write for one more loop_wait right after the restore. It read its lock from the old
 * etcd in the moment that one was stopped, and has its lease, which the snapshot holds, kept alive
 * by the restored one: of all requests the one for which etcd looks at no token (measured). Its
 * next poll hangs, and it steps down for good.
 */
async function verifyHung({ pair, watch, logins }: Incident): Promise<string> {
  const now = await Promise.all(pair.instances.map(loginsOf));
  if (now.some((count, index) => count !== logins[index])) {
    throw new Error('an instance logged in again without a window: nothing is shown by this');
  }
  const takesWrites = ({ written, states }: Sample): boolean =>
    written !== null || states.includes('writable');
  const last = watch.samples.at(-1);
  const since = watch.samples.findLast(takesWrites)?.at ?? 0;
  const seconds = ((last?.at ?? 0) - since) / 1000;
  if (last === undefined || !isReadOnly(last)) throw new Error('the database does not answer');
  if (seconds <= dynamic.ttl) throw new Error(`took writes ${seconds.toFixed(0)} s ago`);
  return `no instance logged in again, read-only for the last ${seconds.toFixed(0)} s`;
}

/** From the end of phase 3, a few seconds after that of its etcd, to the API; in epoch milliseconds. */
type Outage = { readonly from: number; readonly until: number };

/**
 * Patroni gives up as much as 2.8 s before its retry_timeout of 10 s, because it reserves time for a pause and a
 * request. In the rest, phase 3 has to end after its etcd has stopped, and Patroni has to log in again.
 */
const secondsOfSafeOutage = 5;

/**
 * From the first write on, no second without one. Only where a busy computer needs longer from phase 3
 * to phase 4 than Patroni tries again may its leader step down, and then until its next poll after it.
 */
function verifySteady(samples: readonly Sample[], writable: number, outage?: Outage): string {
  const { loop_wait } = dynamic;
  const excused = ({ at }: Sample): boolean =>
    outage !== undefined &&
    at > outage.from &&
    at < outage.until + (loop_wait + secondsToPromote) * 1000 &&
    outage.until - outage.from > secondsOfSafeOutage * 1000;
  const after = samples.filter((sample) => sample.at >= writable);
  const failed = after.filter((sample) => sample.written === null && !excused(sample));
  if (failed.length > 0) throw new Error(describeFailedWrites(failed, writable));
  const without = after.filter((sample) => sample.written === null).length;
  if (outage !== undefined && without > 0) {
    const seconds = ((outage.until - outage.from) / 1000).toFixed(0);
    return `read-only again in ${without} of ${after.length} samples: phase 4 came ${seconds} s after phase 3`;
  }
  return `written to in each of the ${after.length} samples from the first write to the end`;
}

function describeFailedWrites(failed: readonly Sample[], writable: number): string {
  const seen = failed.map(({ at, states }) => `+${Math.round((at - writable) / 1000)} ${states}`);
  return `failed writes, in seconds after the first good one: ${seen.join('; ') || 'none'}`;
}

function readOnlySince(samples: readonly Sample[], lostAt: number): number | null {
  return samples.find((sample) => sample.at > lostAt && isReadOnly(sample))?.at ?? null;
}

function secondsToReadOnly({ watch, lostAt }: Incident): number {
  const at = readOnlySince(watch.samples, lostAt);
  if (at === null) throw new Error('the database never became read-only');
  return (at - lostAt) / 1000;
}

function writableAfter({ watch }: Incident, moment: number): number {
  const at = firstWrite(samplesBetween(watch.samples, moment, Date.now()));
  if (at === null) throw new Error('the database never became writable again');
  return at;
}

function firstApply(operator: Operator): number {
  const [first] = operator.runs;
  if (first === undefined) throw new Error('no script ran');
  return first.began;
}

/** When the script with this part in its name ended, in epoch milliseconds. */
function endOf(operator: Operator, name: string): number {
  const ran = operator.runs.find(({ path }) => path.includes(name));
  if (ran === undefined) throw new Error(`no script *${name}* ran`);
  return ran.began + ran.seconds * 1000;
}

/** The scenario's own table, in seconds. */
function printTimes(
  stage: Stage,
  incident: Incident,
  rows: readonly (readonly [string, number])[],
): void {
  const all = [['loss to read-only', secondsToReadOnly(incident) * 1000] as const, ...rows];
  for (const [name, milliseconds] of all) {
    stage.note(`${name.padEnd(36)} ${(milliseconds / 1000).toFixed(1).padStart(6)} s`);
  }
}
