// One incident under continuous writes: runs the operator's commands, then counts lost rows and downtime.

import { appendFile, mkdir, rm } from 'node:fs/promises';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { type Cluster, hostOf, restartDocker } from '../cluster.ts';
import { attempt, until } from '../machines.ts';
import { type Bundle, dockerToRestart, transcripts } from '../operator.ts';
import type { Stage } from '../stage.ts';
import { countRowsPerInstance, type Database, query } from './databases.ts';
import { type Commit, startWriter } from './writer.ts';

export type Site = {
  readonly stage: Stage;
  readonly cluster: Cluster;
  readonly bundle: Bundle;
  readonly databases: readonly Database[];
};

type Command = {
  readonly host: string;
  readonly at: number;
  readonly seconds: number;
  readonly output: string;
};

export type Incident = Awaited<ReturnType<typeof startIncident>>;

/** Starts a writer on every node. */
export async function startIncident(site: Site, name: string) {
  const { stage, cluster, databases } = site;
  const transcript = join(transcripts, stage.name, `${name}.txt`);
  await mkdir(join(transcripts, stage.name), { recursive: true });
  await rm(transcript, { force: true });
  const nodes = databases.flatMap(({ id, nodes }) =>
    nodes.map((node) => ({ id, node, commits: [] as Commit[] })),
  );
  const startWriters = () => nodes.map(({ node, commits }) => startWriter(cluster, node, commits));
  const stopWriters = () => Promise.all(writers.map((writer) => writer.stop()));
  let writers = startWriters();
  const commands: Command[] = [];
  const restarted = new Set<string>();
  let pausedAt: number | undefined;
  await until(
    '20 commits on every node',
    180,
    async () => nodes.every(({ commits }) => commits.length >= 20) || null,
  );

  /** Runs a command in the bundle's directory on a host, and returns its output. Restarts Docker if told to. */
  async function type(host: string, command: string, expectedStatus = 0): Promise<string> {
    const at = Date.now();
    const argv = ['bash', '-ec', `cd /root/recovery/host-1; exec 2>&1; ${command}`];
    const { status, stdout, seconds } = await attempt(hostOf(cluster, host).machine, argv, {
      timeout: 1800,
    });
    commands.push({ host, at, seconds, output: stdout });
    const summary = `${host}# ${command} (status ${status}, ${seconds.toFixed(0)} s)`;
    stage.note(summary);
    await appendFile(transcript, `${summary}\n${stdout}\n`);
    const stuck = dockerToRestart({ host, output: stdout });
    if (stuck !== undefined && !restarted.has(stuck)) {
      restarted.add(stuck);
      await restartDocker(cluster, hostOf(cluster, stuck));
      return type(host, command, expectedStatus);
    }
    if (status !== expectedStatus) throw new Error(`${summary}\n${stdout}`);
    return stdout;
  }

  async function pauseWrites(): Promise<void> {
    pausedAt ??= Date.now();
    await stopWriters();
  }

  /** Runs `action` while nothing is in flight, so that a power cut in it loses no commit. */
  async function withoutWrites(action: () => Promise<void>): Promise<void> {
    await stopWriters();
    await sleep(2000);
    await action();
    writers = startWriters();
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
    const insert = 'INSERT INTO writes VALUES (gen_random_uuid()) RETURNING id';
    const probes = await Promise.all(
      nodes.map(async ({ id, node }) => ({ id, rows: await query(cluster, node, insert) })),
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
      const outages = describeOutages(commits, commands[0]?.at ?? 0, pausedAt ?? 0);
      const rows = await countRowsPerInstance(cluster, node);
      const instances = [...rows].map(([host, count]) => `${count} on ${host}`).join(', ');
      const text = `${name}: ${label} is missing ${missing} of ${acknowledged.length} acknowledged rows, and has ${instances}; unwritable ${outages}`;
      if ([...rows.values()].some((count) => count !== stored.size)) throw new Error(text);
      await appendFile(transcript, `${text}\n`);
      results.push({ label, missing, text });
    }
    return results;
  }

  return { ...site, commands, type, pauseWrites, withoutWrites, secondsToCommit, measure };
}

/** Lists the gaps of more than 3 s between commits, with times relative to the first command. */
function describeOutages(commits: readonly Commit[], firstCommand: number, end: number): string {
  const times = [...commits.map(({ at }) => at), end].map((at) => (at - firstCommand) / 1000);
  const outages = times.flatMap((to, index) => {
    const from = times[index - 1] ?? to;
    return to - from > 3
      ? [`${(to - from).toFixed(1)} s (${from.toFixed(1)} to ${to.toFixed(1)})`]
      : [];
  });
  return outages.join(', ') || '0 s';
}
