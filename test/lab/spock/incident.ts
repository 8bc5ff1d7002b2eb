// One incident: keeps up the load, runs the operator's commands, and counts lost rows and downtime.

import { appendFile, mkdir, rm } from 'node:fs/promises';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { type Cluster, hostOf, restartDocker, settleCluster } from '../cluster.ts';
import { attempt, until } from '../machines.ts';
import { type Bundle, dockerToRestart, transcripts } from '../operator.ts';
import { returnHosts, type Stage } from '../stage.ts';
import {
  clientEnvironment,
  countRowsPerInstance,
  type Database,
  type DatabaseNode,
  query,
  runInInstance,
} from './databases.ts';
import { ordinaryLoad } from './ordinary.ts';
import { startPgbench } from './pgbench.ts';
import { type Commit, plainLoad, startRetryingWriter, startWriter } from './writer.ts';

/** What the operator does differently on each orchestrator. */
export type Access = {
  readonly powerOn: (hosts: readonly string[]) => Promise<void>;
  /** Runs SQL on an instance's own host, as the manual says, because a closed node admits nobody from outside. */
  readonly queryLocally: (
    instance: { readonly databaseId: string; readonly node: DatabaseNode; readonly host: string },
    sql: string,
  ) => Promise<string>;
};

export function swarmAccess(stage: Stage, cluster: Cluster): Access {
  const psql = ['psql', '-XAt', '-U', 'pgedge', clientEnvironment.PGDATABASE, '--command'];
  return {
    powerOn: (hosts) => returnHosts(stage, cluster, hosts),
    queryLocally: (instance, sql) =>
      runInInstance(cluster, { ...instance, node: instance.node.name }, [...psql, sql]),
  };
}

export type Site = {
  readonly stage: Stage;
  readonly cluster: Cluster;
  readonly bundle: Bundle;
  readonly databases: readonly Database[];
  /** The statement that a writer repeats on every node, or null if the databases are idle. */
  readonly load: string | null;
  readonly hasPgbench?: boolean;
  /** Where the operator types. */
  readonly directory: string;
  /** That of Swarm, unless said otherwise. */
  readonly access?: Access;
};

export type Command = {
  readonly host: string;
  readonly command: string;
  readonly status: number;
  readonly at: number;
  readonly seconds: number;
  readonly output: string;
};

type Answer = (line: string) => string | undefined;

export type Incident = Awaited<ReturnType<typeof startIncident>>;

/** Starts a writer on every node, unless the site is idle. */
export async function startIncident(site: Site, name: string) {
  const { stage, cluster, databases, load, directory } = site;
  const transcript = join(transcripts, stage.name, `${name}.txt`);
  await mkdir(join(transcripts, stage.name), { recursive: true });
  await rm(transcript, { force: true });
  await settleCluster(cluster);
  const nodes = databases.flatMap(({ id, nodes }) =>
    nodes.map((node) => ({ id, node, commits: [] as Commit[] })),
  );
  const startWriters = () => [
    ...(load === ordinaryLoad ? databases : []).map(({ id }) =>
      startRetryingWriter(
        cluster,
        nodes.filter((one) => one.id === id),
      ),
    ),
    ...nodes.flatMap(({ node, commits }) => [
      ...(load === null ? [] : [startWriter(cluster, node, commits, load)]),
      ...(site.hasPgbench === true ? [startPgbench(cluster, node)] : []),
    ]),
  ];
  const stopWriters = () => Promise.all(writers.map((writer) => writer.stop()));
  let writers = startWriters();
  const commands: Command[] = [];
  const restarted = new Set<string>();
  let pausedAt: number | undefined;
  await until(
    '20 commits on every node',
    180,
    async () => load === null || nodes.every(({ commits }) => commits.length >= 20) || null,
  ).catch(async (error: unknown) => {
    await stopWriters();
    throw error;
  });

  /** Prints a line, and adds it to the transcript with any details. */
  async function record(line: string, details = ''): Promise<void> {
    stage.note(line);
    await appendFile(transcript, `${line}\n${details}`);
  }

  /** Runs a command in the bundle's directory on a host. Restarts Docker if told to. */
  async function attemptCommand(host: string, command: string): Promise<Command> {
    const at = Date.now();
    const argv = ['bash', '-ec', `cd ${directory}; exec 2>&1; ${command}`];
    const { status, stdout, seconds } = await attempt(hostOf(cluster, host).machine, argv, {
      timeout: 1800,
      ownSession: true,
      onOutput: pauseOnRequest,
    });
    const ran = { host, command, status, at, seconds, output: stdout };
    commands.push(ran);
    await record(describeCommand(ran), `${stdout}\n`);
    const stuck = dockerToRestart({ host, output: stdout });
    if (stuck !== undefined && !restarted.has(stuck)) {
      restarted.add(stuck);
      await restartDocker(cluster, hostOf(cluster, stuck));
      return attemptCommand(host, command);
    }
    return ran;
  }

  /** Runs a command that must end with a certain status, and returns its output. */
  async function type(host: string, command: string, expectedStatus = 0): Promise<string> {
    const ran = await attemptCommand(host, command);
    if (ran.status !== expectedStatus) throw new Error(`${describeCommand(ran)}\n${ran.output}`);
    return ran.output;
  }

  /** Runs a command on a terminal, answers its questions, and returns its output. */
  async function converse(
    host: string,
    command: string,
    answer: Answer,
    expectedStatus = 0,
  ): Promise<string> {
    const at = Date.now();
    const line = `cd ${directory} && ${command}`;
    const argv = ['script', '--quiet', '--return', '--command', line, '/dev/null'];
    const options = { timeout: 1800, ownSession: true, answer, onOutput: pauseOnRequest };
    const { status, stdout, seconds } = await attempt(hostOf(cluster, host).machine, argv, options);
    const ran = { host, command, status, at, seconds, output: stdout.replaceAll('\r', '') };
    commands.push(ran);
    await record(describeCommand(ran), `${ran.output}\n`);
    if (status !== expectedStatus) throw new Error(`${describeCommand(ran)}\n${ran.output}`);
    return ran.output;
  }

  async function pauseWrites(): Promise<void> {
    pausedAt ??= Date.now();
    await stopWriters();
  }

  /** The owner pauses the application when a script asks for that, and until it says otherwise. */
  function pauseOnRequest(output: string): void {
    if (output.includes('ACTION: pause the writes')) void pauseWrites();
    if (!output.includes('writes can resume') || pausedAt === undefined) return;
    void record(`writes were paused for ${((Date.now() - pausedAt) / 1000).toFixed(1)} s`);
    pausedAt = undefined;
    writers = startWriters();
  }

  /** Runs `action` while nothing is in flight, so that a power cut in it loses no commit. */
  async function withoutWrites(action: () => Promise<void>): Promise<void> {
    await stopWriters();
    await sleep(2000);
    await action();
    if (pausedAt === undefined) writers = startWriters();
  }

  /** The seconds from the first command until a database accepted a write, or null if it has not. */
  function secondsToCommit(databaseId: string): number | null {
    const start = commands[0]?.at ?? Number.NaN;
    const commits = nodes.filter(({ id }) => id === databaseId).flatMap((node) => node.commits);
    const times = commits.map(({ at }) => at).filter((at) => at > start);
    return times.length === 0 ? null : (Math.min(...times) - start) / 1000;
  }

  /** Checks that a new row from every node reaches all the others, and reports on each node. */
  async function measure() {
    await pauseWrites();
    const probes = await Promise.all(
      nodes.map(async ({ id, node }) => ({ id, rows: await query(cluster, node, plainLoad) })),
    );
    await sleep(10_000);
    const results = [];
    for (const { id, node, commits } of nodes) {
      const label = `${id}/${node.name}`;
      const stored = new Set(await query(cluster, node, 'SELECT id FROM writes'));
      if (probes.some((probe) => probe.id === id && probe.rows.some((row) => !stored.has(row)))) {
        throw new Error(`${label} does not receive new rows`);
      }
      const acknowledged = nodes.filter((peer) => peer.id === id).flatMap((peer) => peer.commits);
      const missing = acknowledged.filter((commit) => !stored.has(commit.id)).length;
      const outages = describeOutages(findGaps(commits, commands[0]?.at ?? 0, pausedAt ?? 0));
      const rows = await countRowsPerInstance(cluster, node);
      const instances = [...rows].map(([host, count]) => `${count} on ${host}`).join(', ');
      const text = `${name}: ${label} is missing ${missing} of ${acknowledged.length} acknowledged rows, and has ${instances}; unwritable ${outages}`;
      if ([...rows.values()].some((count) => count !== stored.size)) throw new Error(text);
      await appendFile(transcript, `${text}\n`);
      results.push({ label, missing, text });
    }
    return results;
  }

  return {
    ...site,
    access: site.access ?? swarmAccess(stage, cluster),
    nodes,
    commands,
    record,
    attempt: attemptCommand,
    type,
    converse,
    pauseWrites,
    withoutWrites,
    secondsToCommit,
    measure,
  };
}

const describeCommand = ({ host, command, status, seconds }: Command): string =>
  `${host}# ${command} (status ${status}, ${seconds.toFixed(0)} s)`;

/** The periods between commits, up to `end`, in seconds after the first command. */
export function findGaps(commits: readonly Commit[], firstCommand: number, end: number) {
  const times = [...commits.map(({ at }) => at), end].map((at) => (at - firstCommand) / 1000);
  return times.map((to, index) => ({ from: times[index - 1] ?? to, to }));
}

/** Lists the gaps of more than 3 s. */
export function describeOutages(gaps: ReturnType<typeof findGaps>): string {
  const outages = gaps
    .filter(({ from, to }) => to - from > 3)
    .map(({ from, to }) => `${(to - from).toFixed(1)} s (${from.toFixed(1)} to ${to.toFixed(1)})`);
  return outages.join(', ') || '0 s';
}
