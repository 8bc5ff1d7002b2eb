// Takes a cluster through one incident of a series, and leaves it ready for the next.

import { rm, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import {
  type Cluster,
  hostOf,
  mustAnswer,
  readSwarmField,
  stackFile,
  stackFileOf,
} from '../cluster.ts';
import { rootOf, run } from '../machines.ts';
import { type Bundle, carry, compileHealthyBundle, readRecoveryLog } from '../operator.ts';
import type { Stage } from '../stage.ts';
import { followAdvice } from './advice.ts';
import type { Database } from './databases.ts';
import type { Draw } from './draw.ts';
import { plantDrift, settleDrift } from './drift.ts';
import { describeOutages, findGaps, type Incident, startIncident } from './incident.ts';
import type { Veteran } from './kept.ts';
import { deployAsPrinted } from './next-deploy.ts';
import { playNextFailures, resetPrimaries } from './next-failures.ts';
import { examineDatabase } from './oracle.ts';
import { addEarlierWal, makeNodesEqual, ordinaryLoad } from './ordinary.ts';
import { initializePgbench } from './pgbench.ts';
import { cutPowerOfNewServers } from './power-cuts.ts';
import { recordProfile } from './profile.ts';
import { recordPromotionTimes } from './promotion-times.ts';
import { followRecipe } from './recipe.ts';
import { hasRegions, survivingRegion } from './regions.ts';
import { silence, stopServingImages } from './registry.ts';
import {
  database,
  type Loss,
  listDatabases,
  listReplicas,
  type Replica,
  regionalShapes,
  type Shape,
  shapes,
} from './shapes.ts';
import { takeBackup } from './situations.ts';
import { measureTaskTime } from './task-time.ts';
import { compareVerdicts, type Verdict } from './verdict.ts';

/** What is known of a recovery. It fills as the recovery goes, so that a failure hides nothing. */
export type Result = {
  survivor?: string;
  /** One for each time that the scripts judged the database. */
  readonly verdicts: Verdict[];
  scriptSeconds?: number;
  taskSeconds?: number;
  /** The longest time between two commits, by surviving node. */
  gaps?: ReadonlyMap<string, number>;
  /** The commits that a new node accepted before it was opened, by node. */
  earlyWrites?: ReadonlyMap<string, number>;
  /** Why the recovery did not finish. */
  failure?: string;
};

export const directory = '/root/recovery';

export async function playRecovery(
  stage: Stage,
  veteran: Veteran,
  draw: Draw,
  result: Result,
): Promise<void> {
  const { cluster, recoveryHosts } = veteran;
  const shape = draw.shape === 'finish' ? undefined : shapes[draw.shape];
  if (hasRegions(cluster) && draw.shape !== 'finish') await resetPrimaries(cluster);
  const replicas = shape === undefined ? [] : await listReplicas(cluster);
  const databases = listDatabases(cluster);
  if (
    hasRegions(cluster) &&
    !['return', 'destroyed', 'finish', ...regionalShapes].includes(draw.shape)
  )
    throw new Error(`${draw.shape} needs a cluster without --regions`);
  const survivor = hasRegions(cluster)
    ? survivingRegion[0]
    : chooseSurvivor(draw, replicas, recoveryHosts.at(-1));
  result.survivor = survivor;
  if (shape !== undefined) {
    await updateStackFiles(cluster);
    for (const each of databases) await addEarlierWal(cluster, each);
  }
  const { hasPgbench, hasDrift, hasPowerCuts } = draw;
  for (const each of hasPgbench ? databases : []) await initializePgbench(cluster, each);
  const bundle = await deliverBundle(cluster, directory);
  if (shape !== undefined && draw.hasQuickRevival) await shortenRevival(cluster);
  const load = draw.isIdle || shape === undefined ? null : ordinaryLoad;
  const site = { stage, cluster, bundle, databases, load, hasPgbench, directory };
  const incident = await startIncident(site, 'transcript');
  try {
    const roles = replicas.map(({ node, host }) => `${node.name} on ${host}`);
    await incident.record(
      `recovering on ${survivor}; replicas: ${roles.join(', ')}; ${cluster.network.cutKind}`,
    );
    if (shape !== undefined && draw.hasBackup && draw.shape !== 'site')
      await takeBackup(incident, survivor);
    if (hasDrift) await plantDrift(incident);
    recoveryHosts.push(survivor);
    if (!draw.hasNameServer) await silence(cluster.network, ['registry', 'name server']);
    else if (!draw.hasRegistry) await silence(cluster.network, ['registry']);
    const loss = (await shape?.strike(incident, survivor)) ?? { options: '', destroyed: [] };
    const recipe = draw.followsRecipe ? shape?.recipe : undefined;
    await recover(
      incident,
      { ...loss, survivor, replicas, shape, hasDrift, hasPowerCuts, recipe },
      result,
    );
    const closingWords = incident.commands.at(-1)?.output ?? '';
    await recordProfile(incident, survivor);
    const promoted = shape?.promotesReplica && replicas.find(({ host }) => host === survivor);
    if (promoted) await recordPromotionTimes(incident, promoted.node, survivor);
    for (const each of databases) await repair(incident, each, survivor, result);
    if (draw.hasDeploy) await deployAndJudge(incident, survivor, closingWords, result);
    const findings = draw.hasNextFailures ? await playNextFailures(site, survivor) : [];
    if (findings.length > 0) throw new Error(findings.join('\n'));
  } finally {
    await incident.pauseWrites();
    await silence(cluster.network, []);
  }
  // After a failure the new machines go on serving their images, which `finish` needs.
  for (const { machine } of cluster.hosts) {
    if (machine.power.pid !== null) await stopServingImages(machine, directory);
  }
}

function chooseSurvivor(
  { shape, survivors }: Draw,
  replicas: readonly Replica[],
  last?: string,
): string {
  const isSuitable = (host: string): boolean => {
    if (shape === 'finish') return host === last;
    // The host that led the last recovery is among those that the second incident takes.
    if (shape === 'second') return host !== last || survivors.length === 1;
    return (
      shapes[shape].promotesReplica !== true || replicas.some((replica) => replica.host === host)
    );
  };
  const survivor = survivors.find(isSuitable);
  if (survivor === undefined)
    throw new Error(`${survivors.join(', ')} cannot be the survivor of ${shape}`);
  return survivor;
}

/** What `set-up.sh --quick-revival` does. These machines have no systemd for its timers. */
export async function shortenRevival(cluster: Cluster): Promise<void> {
  const { machine } = hostOf(cluster, 'host-1');
  await run(machine, ['docker', 'swarm', 'update', '--snapshot-interval', '5']);
}

/** As the owner would: hosts that have rejoined the Swarm have new node ids. */
export async function updateStackFiles(cluster: Cluster): Promise<void> {
  const nodeIds = new Map<string, string>();
  for (const host of cluster.hosts) nodeIds.set(host.id, await readSwarmField(host, 'NodeID'));
  const text = `version: "3.8"\n${stackFileOf({ ...cluster, nodeIds })}`;
  for (const { machine } of cluster.hosts) await writeFile(join(rootOf(machine), stackFile), text);
}

export async function deliverBundle(cluster: Cluster, destination: string): Promise<Bundle> {
  const everything = { recursive: true, force: true };
  await rm(join(cluster.network.state.directory, 'bundles'), everything);
  const bundle = await compileHealthyBundle(cluster, { stackFile });
  for (const host of cluster.hosts) {
    await rm(join(rootOf(host.machine), destination), everything);
    await carry(bundle, host, destination);
  }
  return bundle;
}

type Aftermath = Loss & {
  readonly survivor: string;
  /** As they were before the loss. */
  readonly replicas: readonly Replica[];
  readonly shape: Shape | undefined;
  readonly hasDrift: boolean;
  readonly hasPowerCuts: boolean;
  readonly recipe: string | undefined;
};

async function recover(incident: Incident, aftermath: Aftermath, result: Result): Promise<void> {
  const { cluster, commands, record } = incident;
  const { survivor, shape, recipe } = aftermath;
  const readLog = (): Promise<string> => readRecoveryLog(hostOf(cluster, survivor));
  const earlierLog = await readLog();
  const isLocalLoss = new RegExp(`^${aftermath.rebuilt} lacks .* of shop.sessions$`, 'u');
  const onVerdict = async (printed: string): Promise<void> => {
    // The oracle stops the load, so the gaps end with its first visit.
    result.gaps ??= await measureGaps(incident, survivor, aftermath.destroyed);
    const isFinished = /The recovery is finished|The cluster is back, but/u.test(printed);
    const output =
      isFinished && aftermath.hasDrift
        ? await settleDrift(incident, survivor, shape === shapes.diverged)
        : printed;
    if (isFinished) await incident.pauseWrites();
    await incident.withoutWrites(async () => {
      for (const each of incident.databases) {
        const findings = await examineDatabase(
          cluster,
          each,
          listSafeCommits(incident, each, aftermath),
        );
        const verdict = compareVerdicts(
          each.id,
          output,
          findings.filter((text) => !isLocalLoss.test(text)),
        );
        result.verdicts.push(verdict);
        for (const line of verdict.lines) await record(line);
      }
    });
  };
  try {
    if (recipe === undefined) await followScripts(incident, aftermath, onVerdict);
    else await onVerdict(await followRecipe(incident, recipe, aftermath.destroyed));
  } finally {
    result.scriptSeconds = commands.reduce((sum, { seconds }) => sum + seconds, 0);
    result.taskSeconds = measureTaskTime((await readLog()).slice(earlierLog.length));
  }
  await incident.pauseWrites();
  if (result.verdicts.length === 0)
    throw new Error('the recovery finished without a table of databases');
  const counts = await Promise.all(
    incident.databases.map((each) => countEarlyWrites(incident, each, aftermath)),
  );
  result.earlyWrites = new Map(counts.flatMap((count) => [...count]));
}

async function followScripts(
  incident: Incident,
  aftermath: Aftermath,
  onVerdict: (output: string) => Promise<void>,
): Promise<void> {
  const { survivor, options, shape } = aftermath;
  const isCopyDisturbed = shape?.isInterrupted === true || shape?.fault !== undefined;
  if (isCopyDisturbed) await recoverUntilCopy(incident, aftermath);
  if (shape?.isInterrupted === true) await interruptCopy(incident, survivor);
  const habits = { isImpatient: shape?.promotesReplica === true, onVerdict };
  const follow = () => followAdvice(incident, survivor, isCopyDisturbed ? '' : options, habits);
  await Promise.all([
    aftermath.hasPowerCuts ? cutPowerOfNewServers(incident, survivor, follow) : follow(),
    shape?.fault?.(incident, survivor, database.id),
  ]);
}

/** Goes on until the next command would copy the new nodes. */
async function recoverUntilCopy(
  incident: Incident,
  { survivor, options }: Aftermath,
): Promise<void> {
  const { commands } = incident;
  await followAdvice(incident, survivor, options, {
    stopsBefore: ({ host }) => host === survivor && commands.some((ran) => ran.host !== survivor),
  });
}

async function interruptCopy({ cluster, type }: Incident, survivor: string): Promise<void> {
  await type(survivor, 'timeout --signal TERM 60 bash recover.sh --yes', 124);
  await type(
    survivor,
    `cat ${hostOf(cluster, survivor).dataDirectory}/plan-recovery/closed/${database.id}`,
  );
}

/** Replication is asynchronous, so a primary whose disk is destroyed may take its last commits with it. */
function listSafeCommits(
  { nodes, commands }: Incident,
  { id: databaseId }: Database,
  { destroyed, replicas }: Aftermath,
): ReadonlyMap<string, readonly string[]> {
  const recoveryBegan = commands[0]?.at ?? 0;
  return new Map(
    nodes
      .filter(({ id }) => id === databaseId)
      .map(({ node, commits }) => {
        const isReplica = (id: string) =>
          replicas.some((one) => one.node === node && one.host === id);
        const isPrimaryDestroyed = node.host_ids.some(
          (id) => !isReplica(id) && destroyed.includes(id),
        );
        const safe = commits.filter(({ at }) => !isPrimaryDestroyed || at > recoveryBegan);
        return [node.name, safe.map(({ id }) => id)];
      }),
  );
}

/** Gaps count from the operator's first command: what came before is not the scripts' doing. */
async function measureGaps(
  { cluster, nodes, commands, load, record }: Incident,
  survivor: string,
  destroyed: readonly string[],
): Promise<ReadonlyMap<string, number>> {
  const longest = new Map<string, number>();
  if (load === null || destroyed.includes(survivor)) return longest;
  for (const { id, node, commits } of nodes) {
    if (!hasRegions(cluster) && !node.host_ids.includes(survivor)) continue;
    const gaps = findGaps(commits, commands[0]?.at ?? 0, Date.now())
      .filter(({ to }) => to > 0)
      .map(({ from, to }) => ({ from: Math.max(from, 0), to }));
    longest.set(`${id}/${node.name}`, Math.max(...gaps.map(({ from, to }) => to - from)));
    await record(`${id}/${node.name} was unwritable for ${describeOutages(gaps)}`);
  }
  return longest;
}

type Task = { readonly type: string; readonly created_at: string; readonly completed_at?: string };

/** A copied node is opened by the last update of the command that opens it, and a restored one by its first update. */
async function countEarlyWrites(
  { cluster, nodes, commands, load }: Incident,
  database: Database,
  { survivor, destroyed, restored }: Aftermath,
): Promise<ReadonlyMap<string, number>> {
  const newNodes = nodes.filter(
    ({ id, node }) => id === database.id && node.host_ids.every((host) => destroyed.includes(host)),
  );
  if (load === null || newNodes.length === 0) return new Map();
  const path = `/v1/databases/${database.id}/tasks?sort_order=desc`;
  const answer = await mustAnswer(cluster, hostOf(cluster, survivor), 'GET', path, [200]);
  const { tasks } = answer as { readonly tasks: readonly Task[] };
  const findOpening = (node: string): Task | undefined => {
    const opening = new RegExp(`Opening .*\\b${node}\\b`, 'u');
    const command = commands.findLast(({ output }) => opening.test(output));
    if (command === undefined) return undefined;
    const ended = command.at + command.seconds * 1000;
    return tasks.find((task) => task.type === 'update' && Date.parse(task.created_at) < ended);
  };
  const createdAt = tasks.find((task) => task.type === 'create')?.created_at ?? '';
  return new Map(
    newNodes.map(({ node, commits }) => {
      const opened =
        node.name === restored
          ? tasks.findLast((task) => task.type === 'update' && task.created_at > createdAt)
              ?.created_at
          : findOpening(node.name)?.created_at;
      if (opened === undefined) throw new Error(`no task has added ${node.name}`);
      const early = commits.filter(
        ({ at }) => at > (commands[0]?.at ?? 0) && at < Date.parse(opened),
      );
      return [`${database.id}/${node.name}`, early.length];
    }),
  );
}

/** The scripts and the oracle judge every database once more after the deploy. */
async function deployAndJudge(
  incident: Incident,
  survivor: string,
  closingWords: string,
  { verdicts }: Result,
): Promise<void> {
  await deployAsPrinted(incident, closingWords);
  const output = await incident.type(survivor, 'bash recover.sh --yes');
  for (const each of incident.databases) {
    const verdict = compareVerdicts(each.id, output, await examineDatabase(incident.cluster, each));
    verdicts.push(verdict);
    for (const line of verdict.lines) await incident.record(line);
  }
}

/** The lab makes the nodes equal, the operator closes the warnings as the table says, and the verdict must then be `ok`. */
async function repair(
  incident: Incident,
  database: Database,
  survivor: string,
  { verdicts }: Result,
): Promise<void> {
  const { cluster, record } = incident;
  const last = verdicts.findLast((verdict) => verdict.database === database.id);
  if (last?.status === 'ok' && last.agrees) return;
  if (last?.findings.some((finding) => !finding.includes('acknowledged rows')) === true) {
    await record('The lab makes the nodes equal.');
    await makeNodesEqual(cluster, database);
  }
  let { output } = await incident.attempt(survivor, 'bash recover.sh --yes');
  // If no node was complete, equal rows prove nothing. Whoever has corrected them has to say so.
  const approval = output.match(/--approve \w+(?= +leave )/gu)?.at(-1);
  if (approval !== undefined && !output.includes('the nodes differ'))
    ({ output } = await incident.attempt(survivor, `bash recover.sh --yes ${approval}`));
  const acceptance = new RegExp(`Only if ${database.id} is to stay .* (--accept \\w+)`, 'u');
  const [, accept] = acceptance.exec(output) ?? [];
  if (accept !== undefined && output.includes('close them with --accept')) {
    await incident.attempt(survivor, `bash recover.sh --yes ${accept}`);
    ({ output } = await incident.attempt(survivor, 'bash recover.sh --yes'));
  }
  const verdict = compareVerdicts(database.id, output, await examineDatabase(cluster, database));
  verdicts.push(verdict);
  for (const line of verdict.lines) await record(line);
  if (verdict.findings.length > 0) throw new Error('the lab could not repair the database');
}
