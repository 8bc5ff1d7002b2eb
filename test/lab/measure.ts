// Benchmarks the scripts against a scripted run of the guide's commands.

import { cpus } from 'node:os';
import { etcdctl, type Host, hostOf } from './cluster.ts';
import { recoverByHand, saveSnapshotByHand } from './guide-by-hand.ts';
import { run } from './machines.ts';
import { applyScript, fencing, scriptOf } from './operator.ts';
import {
  lose,
  loseLeader,
  prepare,
  recover,
  returnHosts,
  type Stage,
  servers,
  startRecovery,
  twoOfThree,
} from './stage.ts';

const rounds = 3;

/**
 * Measures scenario 1 by script and by the guide's commands, and a large restore against bare
 * etcdutl.
 *
 * @returns a Markdown table.
 */
export async function measure(
  stageOf: (name: string) => Promise<Stage>,
  clear: () => Promise<void>,
): Promise<readonly string[]> {
  const scripts: { seconds: number; api: number; write: number }[] = [];
  const hands: { seconds: number; api: number }[] = [];
  let counts = '';
  let repairs: readonly string[] = [];
  for (let round = 1; round <= rounds; round += 1) {
    const script = await byScript(await stageOf(`script ${round}`));
    scripts.push(script);
    counts = `${script.logIns} logins, ${script.scriptRuns} script runs, 0 edited values`;
    await clear();
    const hand = await byHand(await stageOf(`hand ${round}`));
    hands.push({ seconds: hand.seconds, api: hand.secondsToApi });
    repairs = hand.repairs;
    await clear();
  }
  const large = await restoreLarge(await stageOf('1 GiB'));
  await clear();
  const date = new Date().toISOString().slice(0, 10);
  const [own, guide] = [median(scripts.map((s) => s.seconds)), median(hands.map((h) => h.seconds))];
  const [ownApi, guideApi] = [median(scripts.map((s) => s.api)), median(hands.map((h) => h.api))];
  return [
    `Measured ${date}, ${cpus().length} cores (${cpus()[0]?.model ?? 'unknown'}), medians of`,
    `${rounds}: three servers, two lost, both back with their disks. ${counts}.`,
    '',
    '| | scripts | baseline | ratio |',
    '|---|---|---|---|',
    row('first script or block to verified', own, guide),
    row('until the API answers', ownApi, guideApi),
    `| until etcd accepts a write | ${show(median(scripts.map((s) => s.write)))} | | |`,
    row('phases 1 and 2 with 1 GiB, against `etcdutl snapshot restore`', large.script, large.bare),
    '',
    "Repairs without which the guide's blocks do not work:",
    ...repairs.map((repair) => `- ${repair}`),
  ];
}

const show = (seconds: number): string => `${seconds.toFixed(1)} s`;

const row = (name: string, own: number, other: number): string =>
  `| ${name} | ${show(own)} | ${show(other)} | ${(own / other).toFixed(2)} |`;

function median(values: readonly number[]): number {
  const sorted = [...values].sort((a, b) => a - b);
  return sorted[Math.floor(sorted.length / 2)] ?? Number.NaN;
}

async function byScript(stage: Stage): Promise<{
  readonly seconds: number;
  readonly api: number;
  readonly write: number;
  readonly logIns: number;
  readonly scriptRuns: number;
}> {
  const prepared = await prepare(stage, servers(3));
  await lose(stage, prepared.cluster, twoOfThree);
  await loseLeader(prepared.cluster);
  const outcome = await recover(stage, prepared);
  // As in the baseline, boot time is not counted.
  const { logIns, scriptRuns, booting = 0, api = Number.NaN, firstWrite = Number.NaN } = outcome;
  return { seconds: outcome.seconds - booting, api, write: firstWrite, logIns, scriptRuns };
}

async function byHand(stage: Stage): ReturnType<typeof recoverByHand> {
  const { cluster } = await prepare(stage, servers(3));
  await saveSnapshotByHand(cluster);
  await lose(stage, cluster, twoOfThree);
  await loseLeader(cluster);
  return recoverByHand(stage, cluster, twoOfThree, () => returnHosts(stage, cluster, twoOfThree));
}

/**
 * Times phases 1 and 2 with 1 GiB in etcd, and etcdutl alone with the same snapshot. The phases count
 * together because, on Swarm, phase 1 restores the snapshot and phase 2 only swaps directories.
 */
async function restoreLarge(stage: Stage): Promise<{ script: number; bare: number }> {
  const { cluster } = await prepare(stage, servers(3));
  const recovery = hostOf(cluster, 'host-1');
  const value = 'x'.repeat(1 << 20);
  for (let number = 0; number < 1024; number += 1) {
    const put = await etcdctl(recovery, ['put', `/plan-lab/large/${number}`], { stdin: value });
    if (put.status !== 0) throw new Error(`cannot fill etcd: ${put.stderr}`);
  }
  stage.note('1 GiB written');
  await lose(stage, cluster, twoOfThree);
  const { operator } = await startRecovery(stage, cluster);
  const { bundle } = operator;
  const first = scriptOf(bundle, 'prepare');
  // Alternately, so that neither has the warmer cache.
  const bare: number[] = [];
  const script: number[] = [];
  for (let round = 1; round <= rounds; round += 1) {
    const phase1 = await applyScript(operator, first.path, fencing(operator, first));
    const phase2 = await applyScript(operator, scriptOf(bundle, 'restore').path);
    script.push(phase1.seconds + phase2.seconds);
    bare.push(await restoreWithEtcdutl(recovery));
    await applyScript(operator, scriptOf(bundle, 'undo').path);
  }
  stage.note(`restore: ${median(script)} s by script, ${median(bare)} s bare`);
  return { script: median(script), bare: median(bare) };
}

/** Returns the seconds that etcdutl takes to restore the snapshot of the latest recovery. */
async function restoreWithEtcdutl({ machine, dataDirectory }: Host): Promise<number> {
  const target = '/data/bare';
  const snapshot = `$(ls -t ${dataDirectory}/plan-recovery/*/snapshot.db | head -n 1)`;
  const flags = `--data-dir ${target} --bump-revision 1000000000 --mark-compacted`;
  await run(machine, ['sync']);
  const restore = `/opt/etcd/etcdutl snapshot restore ${snapshot} ${flags}`;
  const { seconds } = await run(machine, ['sh', '-c', restore]);
  await run(machine, ['rm', '-r', target]);
  return seconds;
}
