// A recovery in which each host loses power at every step that runs on it. The Swarm lab and the systemd lab share it.

import assert from 'node:assert/strict';
import { existsSync, statSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import {
  addOptions,
  createRecoverStep,
  formatStep,
  operate,
  type Rule,
  type Run,
  type Step,
} from '../../compiler/drill/operator/operator.ts';
import {
  createMissingHostRule,
  createNextHostRule,
  finish,
} from '../../compiler/drill/operator/rules.ts';
import { readRecord } from '../../compiler/record/read.ts';
import { buildTimeline } from '../../compiler/record/timeline.ts';
import { type Cluster, type Host, hostOf } from './cluster.ts';
import { begin, killedStatus, powerCut, rootOf } from './machines.ts';
import { readRecoveryLog } from './operator.ts';

/** What differs between the two labs. */
export type Site = {
  readonly cluster: Cluster;
  /** The directory of recover.sh on every host. */
  readonly directory: string;
  /** The hosts that get a new machine, when the operator is first sent there. */
  readonly replaced: readonly string[];
  readonly boot: (host: Host) => Promise<void>;
  readonly replace: (host: Host) => Promise<void>;
  /** The advice that only this lab's scripts give. */
  readonly rules: readonly Rule[];
  /** Is given each command, with what it has added to the host's log. */
  readonly record: (step: Step, ran: Typed, log: string) => Promise<void>;
  readonly note: (text: string) => void;
};

type Typed = Run & { readonly began: number; readonly seconds: number };

const lost = 'host-2,host-3';

/** Selects some of the moments, to get to a late one quickly. */
const selection = process.env.PLAN_LAB_MOMENTS;

/** Advice that goes in circles ends the scenario after so many commands without a new step. */
const maxCommandsBetweenCuts = 20;

/**
 * Finds the moments for a cut in a part of the scripts' log: the start of each step, and the end of each script
 * that has succeeded. A later attempt gets the same names, although it has another directory.
 */
export function findMoments(log: string): readonly string[] {
  return [
    ...log.matchAll(
      / {2}(\S+@\S+): {2}\{"event":(?:"step","title":"(.*)"|"end","status":"0".*)\}\n/gu,
    ),
  ].map(
    ([, script, title = 'done']) =>
      `${script}: ${title.replaceAll(/(?<=plan-recovery\/|recovery )\S+-\d+\b/gu, 'RUN')}`,
  );
}

/** The Control Plane writes its credentials inside these steps, and then starts its etcd. */
const joiningStep = /Join the cluster through|which joins through/u;

/**
 * Recovers from the loss of host-2 and host-3. After each cut the power returns, and the operator types the
 * interrupted command again.
 *
 * @returns a sentence with the number of cuts.
 */
export async function recoverThroughCuts(site: Site): Promise<string> {
  const { cluster, note } = site;
  const passed = new Set<string>();
  const cuts: string[] = [];
  const toReplace = new Set(site.replaced);
  /** By host, the moments that a script has gone on from. No cut may take them out of the log. */
  const flushed = new Map<Host, readonly string[]>();
  let commandsSinceCut = 0;

  async function run(step: Step): Promise<Run> {
    commandsSinceCut += 1;
    if (commandsSinceCut > maxCommandsBetweenCuts) throw new Error('the advice goes in circles');
    const host = hostOf(cluster, step.host);
    if (toReplace.delete(host.id)) await site.replace(host);
    else if (host.machine.power.pid === null) await site.boot(host);
    const { ran, log, moments } = await runUntilNewMoment(site, host, step, passed);
    flushed.set(host, [...(flushed.get(host) ?? []), ...findMoments(log).slice(0, -1)]);
    if (moments.length === 0) {
      await site.record(step, ran, log);
      return ran;
    }
    for (const moment of moments) passed.add(moment);
    cuts.push(host.id);
    commandsSinceCut = 0;
    const text = `power cut ${cuts.length} on ${host.id}, at ${moments.join('; ')}`;
    note(text);
    const interrupted = { ...ran, status: killedStatus, output: `${ran.output}[${text}]\n` };
    await site.record(step, interrupted, log);
    return interrupted;
  }

  const repeatAfterCut: Rule = ({ step }) =>
    hostOf(cluster, step.host).machine.power.pid === null ? [step] : undefined;
  const rules = [
    repeatAfterCut,
    finish,
    createNextHostRule(({ step }) => [step]),
    createMissingHostRule(({ step }) => [step]),
    ...site.rules,
    waitLonger,
    waitForRestart(note),
    retry,
  ];
  const replace = site.replaced.length > 0 ? ` --replace ${site.replaced.join()}` : '';
  await operate(
    { run, rules, maxCommands: 1000 },
    createRecoverStep('host-1', `--fenced ${lost}${replace}`),
  ).catch((error: Error) => {
    throw new Error(`after ${cuts.length} power cuts: ${error.message}`);
  });
  await assertTrueRecord(flushed);
  const counts = cluster.hosts.map(
    ({ id }) => `${cuts.filter((cut) => cut === id).length} on ${id}`,
  );
  if (selection === undefined && cluster.hosts.some(({ id }) => !cuts.includes(id))) {
    throw new Error(`a host has had no power cut: ${counts.join(', ')}`);
  }
  return `${cuts.length} power cuts (${counts.join(', ')}) at ${passed.size} moments; ${cluster.network.cutKind}`;
}

/** The logs have kept what the lab saw in them before each cut, and `plan record` tells the recovery from them. */
async function assertTrueRecord(flushed: ReadonlyMap<Host, readonly string[]>): Promise<void> {
  const entries = [];
  for (const [host, moments] of flushed) {
    const log = await readRecoveryLog(host);
    const missing = new Set(moments).difference(new Set(findMoments(log)));
    assert.deepEqual([...missing], [], `the log of ${host.id} has lost steps`);
    entries.push(...readRecord(log, host.id).entries);
  }
  const summary = buildTimeline(entries).summaries.at(-1);
  assert.ok(
    summary?.events.some(({ kind }) => kind === 'quorum'),
    'the record lacks the return of quorum',
  );
  assert.ok(summary?.verdict.isVerified, summary?.verdict.text ?? 'the record has no recovery');
}

/**
 * Runs a command, and cuts the power as soon as it reaches a moment that has not been passed yet. A step that
 * takes only milliseconds may be over by then, and shares its cut with the next.
 */
async function runUntilNewMoment(site: Site, host: Host, step: Step, passed: ReadonlySet<string>) {
  const data = join(rootOf(host.machine), host.dataDirectory);
  const offset = (await readRecoveryLog(host)).length;
  const readLog = async () => (await readRecoveryLog(host)).slice(offset);
  const findNew = (moments: readonly string[]): readonly string[] => {
    const last = moments.at(-1) ?? '';
    const hasBegunToJoin = joiningStep.test(last) && existsSync(join(data, 'etcd/member/wal'));
    const all = hasBegunToJoin ? [...moments, `${last}, once etcd has data`] : moments;
    return all.filter(
      (moment) => !passed.has(moment) && new RegExp(selection ?? '', 'u').test(moment),
    );
  };
  const began = Date.now();
  const line = `cd ${site.directory} && exec bash ${formatStep(addOptions(step, '--yes'))} 2>&1`;
  const command = begin(host.machine, ['bash', '-c', line], { ownSession: true });
  let isOver = false;
  const end = () => {
    isOver = true;
  };
  command.done.then(end, end);
  for (let size = -1, seen: readonly string[] = []; !isOver; await sleep(2)) {
    const now = statSync(join(data, 'plan-recovery/log'), { throwIfNoEntry: false })?.size ?? 0;
    if (now !== size) seen = findMoments(await readLog());
    size = now;
    if (findNew(seen).length === 0) continue;
    // The cut itself takes longer than many a step.
    await command.kill();
    break;
  }
  const log = await readLog();
  const moments = findNew(findMoments(log));
  if (moments.length > 0) await powerCut(host.machine);
  const { status, stdout, seconds } = await command.done;
  return { ran: { status, output: stdout, began, seconds }, log, moments };
}

const waitLonger: Rule = ({ step, output }) => {
  const factor = /Fix: .*--wait-factor (\d+)/u.exec(output)?.[1];
  if (factor === undefined || step.options.includes('--wait-factor')) return undefined;
  return [addOptions(step, '--wait-factor', factor)];
};

/** A script that has mistaken a starting Control Plane for a lost one refuses, and its advice is to wait. */
export function waitForRestart(note: Site['note']): Rule {
  return ({ step, status, output, retries }) => {
    const isMistake = /quorum is not lost|if it has just joined, run this script again/u.test(
      output,
    );
    if (status !== 78 || retries >= 3 || !isMistake) return undefined;
    note(`detour: on ${step.host}, ${/ERROR: .*/u.exec(output)?.[0]}`);
    return sleep(20_000, 'retry' as const);
  };
}

/** Status 75 means that the same command may succeed later, and a machine that has just booted often needs that. */
const retry: Rule = ({ status, retries }) =>
  status === 75 && retries < 8 ? sleep(10_000, 'retry' as const) : undefined;
