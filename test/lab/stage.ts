// The steps that scenarios share: build a cluster, write known data, lose hosts, recover, verify.

import { setTimeout as sleep } from 'node:timers/promises';
import { type Baseline, dataFiles, type FileMark, pulse, takeBaseline } from './baseline.ts';
import {
  type Expectation,
  verifyChangesListed,
  verifyLoss,
  verifyNoSecretShown,
  verifyRecovered,
  verifySecondRuns,
} from './checks.ts';
import {
  ask,
  bootHost,
  type Cluster,
  createCluster,
  type Host,
  type HostSpec,
  hostOf,
  serversOf,
  settleCluster,
  writeKnown,
} from './cluster.ts';
import type { ControlPlane } from './image.ts';
import { attempt, type Network, powerCut, replaceMachine, until } from './machines.ts';
import {
  type Bundle,
  carry,
  compileBundle,
  followPlan,
  type HostState,
  inventoryOf,
  isExpected,
  logIns,
  type Operator,
  recoveryHostOf,
  type Script,
  type Story,
  sendOperator,
} from './operator.ts';
import { startRecorder } from './recorder.ts';
import { followRecover } from './recover-command.ts';

/** What a scenario is given. */
export type Stage = {
  /** The scenario's name. */
  readonly name: string;
  readonly network: Network;
  readonly controlPlane: ControlPlane;
  /** Prints a progress line. */
  readonly note: (text: string) => void;
};

/** What a scenario hands back for the table. */
export type Outcome = {
  /** From the first script's start to the last one's end. */
  readonly seconds: number;
  /** How much of that machines needed to boot. */
  readonly booting?: number;
  readonly logIns: number;
  readonly scriptRuns: number;
  readonly proofs: readonly string[];
  /** The verdict in the table, if it is not "recovered". */
  readonly verdict?: string;
  /** Seconds from the first `--apply` to the first accepted write, where one was seen. */
  readonly firstWrite?: number;
  /** Seconds from the first `--apply` until the recovery host's API serves the cluster. */
  readonly api?: number;
};

export type Scenario = {
  /** Runs with --all, by name, or against a real Control Plane. CI has no time for it. */
  readonly extra?: boolean;
  /** Starts first, so that the lanes of a run end at about the same time. */
  readonly long?: boolean;
  /** Does not run against a real Control Plane. */
  readonly standInOnly?: boolean;
  /** As in `npm run lab -- NAME`. */
  readonly name: string;
  readonly title: string;
  readonly generation: '0.6' | '1.0';
  readonly run: (stage: Stage) => Promise<Outcome>;
};

/** A complete cluster with known data in it, and what must still be true afterwards. */
export type Prepared = {
  readonly cluster: Cluster;
  readonly baseline: Baseline;
};

/** `count` server hosts named host-1, host-2 ... with standard settings. */
export const servers = (count: number): readonly HostSpec[] =>
  Array.from({ length: count }, (_, index) => ({
    id: `host-${index + 1}`,
    number: index + 1,
    mode: 'server' as const,
  }));

/** A client host with standard settings. */
export const client: HostSpec = { id: 'client-1', number: 11, mode: 'client' };

/** The hosts that most scenarios lose. */
export const twoOfThree: readonly string[] = ['host-2', 'host-3'];

type PrepareOptions = Parameters<typeof createCluster>[3] & {
  readonly fill?: (cluster: Cluster) => Promise<void>;
};

/** Builds the cluster and writes the known data, and whatever else a scenario wants in it. */
export async function prepare(
  stage: Stage,
  specs: readonly HostSpec[],
  options: PrepareOptions = {},
): Promise<Prepared> {
  const cluster = await createCluster(stage.network, stage.controlPlane, specs, options);
  const [first] = serversOf(cluster);
  if (first === undefined) throw new Error('a cluster needs a server host');
  await options.fill?.(cluster);
  const known = await writeKnown(first, 'before', 150);
  const baseline = await takeBaseline(cluster, first, known);
  await settleCluster(cluster);
  stage.note(`${specs.length} hosts, ${known.size} known keys at revision ${baseline.revision}`);
  return { cluster, baseline };
}

/** Cuts the power of several machines at once. */
export async function lose(stage: Stage, cluster: Cluster, ids: readonly string[]): Promise<void> {
  await Promise.all(ids.map((id) => powerCut(hostOf(cluster, id).machine)));
  stage.note(`power cut: ${ids.join(', ')}`);
}

/**
 * Waits until Swarm has noticed that it has no leader any more. For some 30 s after a silent loss
 * its commands hang instead; no operator has logged in by then.
 */
export async function loseLeader(cluster: Cluster): Promise<void> {
  const [first] = serversOf(cluster);
  if (first === undefined) throw new Error('a cluster needs a server host');
  await until('that Swarm notices the loss of its managers', 120, async () => {
    const { status } = await attempt(first.machine, ['timeout', '3', 'docker', 'node', 'ls']);
    return status === 1 ? true : null;
  });
  // Docker keeps working on abandoned requests, and does not revive a Swarm until they end.
  await sleep(20_000);
}

/** Restores power. Swarm then starts the tasks that it has on record. */
export async function returnHosts(
  stage: Stage,
  cluster: Cluster,
  ids: readonly string[],
): Promise<void> {
  await Promise.all(ids.map((id) => bootHost(cluster, hostOf(cluster, id))));
  stage.note(`power back: ${ids.join(', ')}`);
}

/** Whether the script removes or joins one of these hosts, as the guide does. */
export const rejoins =
  (ids: readonly string[]) =>
  ({ role, subject }: Script): boolean =>
    (role === 'remove' || role === 'join') && ids.includes(subject);

/**
 * The older generation cannot reattach: each such script refuses and advises removing and joining
 * the host, which the operator then does.
 */
export const removeAndJoin = (ids: readonly string[]): Pick<Story, 'refused' | 'chosen'> => ({
  refused: ({ role }) => role === 'reattach',
  chosen: (script) => isExpected(script) || rejoins(ids)(script),
});

/** A new, empty machine takes a lost one's name and address; the bundle is carried to it. */
export async function replaceHost(
  stage: Stage,
  cluster: Cluster,
  id: string,
  bundle: Bundle,
): Promise<void> {
  const host = hostOf(cluster, id);
  await replaceMachine(host.machine);
  await bootHost(cluster, host);
  await carry(bundle, host);
  stage.note(`replaced by a new machine: ${id}`);
}

/** How one recovery goes. Hosts without power are in the inventory as returning. */
export type Recovery = {
  /** States of hosts, where they differ from that. */
  readonly states?: Readonly<Record<string, HostState>>;
  /** The inventory's `recovery`, beyond where the tools are. */
  readonly recovery?: Readonly<Record<string, unknown>>;
  /** A bundle compiled earlier, instead of one compiled now. */
  readonly bundle?: Bundle;
  /** An operator who has carried a bundle in another way. */
  readonly operator?: Operator;
};

/** A recovery whose bundle is on every machine and whose operator is ready. */
export type PendingRecovery = {
  readonly operator: Operator;
  /** Follows the plan and counts; verifies nothing. */
  readonly follow: (story?: Story) => Promise<Omit<Outcome, 'proofs'>>;
};

/** Compiles and carries the bundle. */
export async function startRecovery(
  stage: Stage,
  cluster: Cluster,
  how: Recovery = {},
): Promise<PendingRecovery> {
  const compileNow = (): Promise<Bundle> => {
    const states = { ...statesOf(cluster), ...how.states };
    return compileBundle(
      cluster,
      inventoryOf(cluster, states, { host: 'host-1', ...how.recovery }),
    );
  };
  const operator =
    how.operator ?? (await sendOperator(cluster, how.bundle ?? (await compileNow()), stage.name));
  const follow = async (story: Story = {}): Promise<Omit<Outcome, 'proofs'>> => {
    const began = Date.now();
    const boots = { seconds: 0 };
    const go = story.follow ?? (story.recover === true ? followRecover : followPlan);
    await go(operator, withPower(stage, story, boots));
    const seconds = (Date.now() - began) / 1000;
    const counts = { logIns: logIns(operator), scriptRuns: operator.runs.length };
    return { seconds, booting: boots.seconds, ...counts };
  };
  return { operator, follow };
}

const statesOf = (cluster: Cluster): Readonly<Record<string, HostState>> =>
  Object.fromEntries(
    cluster.hosts.map(({ id, machine }) => [
      id,
      machine.power.pid === null ? 'returning' : 'alive',
    ]),
  );

/**
 * Follows the plan, and powers on all returning hosts as soon as a script has to run on one
 * of them.
 */
function withPower(stage: Stage, story: Story, boots: { seconds: number }): Story {
  const before: Story['before'] = async (script, operator) => {
    const { cluster } = operator;
    const off = cluster.hosts.filter(({ machine }) => machine.power.pid === null);
    const disksLost = [...(story.replaced ?? []), ...(story.gone ?? [])];
    const back = off
      .map(({ id }) => id)
      .filter((id) => story.returning?.includes(id) ?? !disksLost.includes(id));
    if (story.replaced?.includes(script.host) && off.some(({ id }) => id === script.host)) {
      await replaceHost(stage, cluster, script.host, operator.bundle);
    } else if (back.includes(script.host)) {
      const began = Date.now();
      await returnHosts(stage, cluster, back);
      boots.seconds += (Date.now() - began) / 1000;
    }
    await story.before?.(script, operator);
  };
  const after: Story['after'] = async (script) => {
    stage.note(`done: ${script.path} on ${script.host}`);
    await story.after?.(script);
  };
  return { ...story, before, after };
}

/** What a scenario runs through to its checks. */
export type Trial = Recovery & { readonly story?: Story; readonly expected?: Expectation };

/** Outcome of a recovery, and the operator who did it. */
export type Recovered = Outcome & { readonly operator: Operator };

/** Compiles, carries, runs every script in order, and runs all checks. */
export async function recover(
  stage: Stage,
  { cluster, baseline }: Prepared,
  trial: Trial = {},
): Promise<Recovered> {
  const { operator, follow } = await startRecovery(stage, cluster, trial);
  const expected = trial.expected ?? {};
  const files = await markFiles(cluster);
  const recorder = await startRecorder(cluster.network.state, cluster.network.tools);
  const watch = startPulse(cluster, recoveryHostOf(operator));
  try {
    const counted = await follow(trial.story);
    const beats = await watch.stop();
    // The clock starts with the first script that is applied.
    const began = operator.runs[0]?.began ?? Number.NaN;
    const seconds = (sign: (beat: Beat) => boolean): number =>
      ((beats.find((beat) => sign(beat) && beat.at > began)?.at ?? Number.NaN) - began) / 1000;
    const firstWrite = seconds((beat) => beat.revision !== null);
    const api = seconds((beat) => beat.api);
    const after = `writable after ${firstWrite.toFixed(1)} s, API after ${api.toFixed(1)} s`;
    stage.note(`recovered in ${counted.seconds.toFixed(1)} s; ${after}`);
    const proofs = [...(await verifyRecovered(operator, baseline, files, expected))];
    proofs.push(verifyLoss(operator, baseline, expected));
    proofs.push(verifyRevisions(beats, baseline));
    proofs.push(await verifySecondRuns(operator));
    const recording = await recorder.stop();
    proofs.push(verifyNoSecretShown(operator, baseline, recording));
    proofs.push(await verifyChangesListed(operator, recording));
    return { ...counted, operator, proofs, firstWrite, api };
  } finally {
    await watch.stop();
    await recorder.stop();
  }
}

/** Builds a cluster, cuts the power of some hosts, and recovers. Without options: two of three servers. */
export async function loseAndRecover(
  stage: Stage,
  trial: Trial &
    PrepareOptions & {
      readonly specs?: readonly HostSpec[];
      readonly lost?: readonly string[];
      /** Waits until Swarm has noticed the loss, as it would have by the time an operator logs in. */
      readonly late?: boolean;
    } = {},
): Promise<Recovered> {
  const prepared = await prepare(stage, trial.specs ?? servers(3), trial);
  await lose(stage, prepared.cluster, trial.lost ?? twoOfThree);
  if (trial.late === true) await loseLeader(prepared.cluster);
  return recover(stage, prepared, trial);
}

/** What is on each host's disk now, before the first script. */
export async function markFiles(
  cluster: Cluster,
): Promise<ReadonlyMap<string, readonly FileMark[]>> {
  const files = new Map<string, readonly FileMark[]>();
  for (const host of cluster.hosts) files.set(host.id, await dataFiles(host));
  return files;
}

/** One attempt to write: when, the revision it got, or null, and whether the API answered. */
type Beat = { readonly at: number; readonly revision: number | null; readonly api: boolean };

/** Writes about twice a second to the recovery host's etcd, as a database would. */
function startPulse(
  cluster: Cluster,
  host: Host,
): { readonly stop: () => Promise<readonly Beat[]> } {
  const beats: Beat[] = [];
  let running = true;
  let api = false;
  const loop = (async () => {
    for (let number = 0; running; number += 1) {
      const on = host.machine.power.pid !== null;
      const revision = on ? await pulse(host, number).catch(() => null) : null;
      // Without quorum the API would only time out, and one response is enough.
      if (revision !== null && !api) {
        api = (await ask(cluster, host, 'GET', '/v1/hosts', undefined, 1)).status === 200;
      }
      beats.push({ at: Date.now(), revision, api });
      // Each write costs a password hash, and only the first successful one is timed.
      await sleep(api ? 3000 : 400);
    }
  })();
  const stop = async (): Promise<readonly Beat[]> => {
    running = false;
    await loop;
    return beats;
  };
  return { stop };
}

/** A watcher never saw a revision go backwards, from before the loss until the end. */
function verifyRevisions(beats: readonly Beat[], baseline: Baseline): string {
  let last = baseline.revision;
  let seen = 0;
  for (const { revision } of beats) {
    if (revision === null) continue;
    if (revision < last) throw new Error(`the revision went from ${last} back to ${revision}`);
    last = revision;
    seen += 1;
  }
  if (seen === 0) throw new Error('no write was accepted during the recovery');
  return `revisions only grew over ${seen} writes, from ${baseline.revision} to ${last}`;
}
