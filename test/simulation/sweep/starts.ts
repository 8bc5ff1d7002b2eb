// Plays a recovery once, and runs any of its scripts again from a copy of the world in which it started.

import {
  cpSync,
  existsSync,
  readdirSync,
  readFileSync,
  renameSync,
  rmSync,
  writeFileSync,
} from 'node:fs';
import { basename, join } from 'node:path';
import {
  checkNoSafetyViolation,
  checkNoSecretLeaked,
  checkNoShellErrors,
} from '../../../compiler/drill/invariants.ts';
import { createAnswers, findAnswer } from '../../../compiler/drill/operator/answers.ts';
import {
  changeWorld,
  type Result,
  runOnHost,
  runOnTerminal,
  runOutsideSimulatedHosts,
} from '../../../compiler/drill/world.ts';
import { bundlesDirectory, editScripts, offsiteBackup, sharedDirectory } from '../incident.ts';
import { simulate } from '../simulate.ts';
import { instrument } from './instrument.ts';
import type { World } from './worlds.ts';

const directory = join(sharedDirectory, 'sweep');
export const worldDirectory = join(sharedDirectory, 'world');

/** A command, and the world in which it starts. */
export interface Start {
  readonly title: string;
  readonly host: string;
  readonly words: readonly string[];
  readonly copy: string;
  /** The sites that it reached while the recovery was played, if it ran then. */
  readonly sites?: readonly string[];
  readonly change?: string;
  /** A command that runs first, and in which no fault strikes. */
  readonly preparation?: (words: readonly string[]) => string;
  readonly expected?: RegExp;
  /** Whether its right answer is a refusal, a hold or a bad verdict. */
  readonly isBadNews?: boolean;
  /** Whether it runs on a terminal, where the operator answers every question but declines the step. */
  readonly isAttended?: boolean;
  /** Whether it runs as the step of another script, which has found work for it. */
  readonly isStep?: boolean;
}

export interface Fault {
  readonly site: string;
  readonly mode: 'message' | 'killed' | 'silent';
}

const readLines = (file: string) =>
  existsSync(file) ? readFileSync(file, 'utf8').split('\n').filter(Boolean) : [];

export const readReachedSites = () => [...new Set(readLines(join(directory, 'sites')))];
export const hasStruck = () => existsSync(join(directory, 'struck'));

/** Returns the starts of all scripts. A site is struck in the first that reaches it, so the shortest come first. */
export async function playRecovery({
  name,
  scenario,
  variations,
}: World): Promise<readonly Start[]> {
  runOutsideSimulatedHosts('rm -rf -- "$1"; mkdir -p "$1/starts"; echo 100 >"$1/playing"', [
    directory,
  ]);
  cpSync(new URL('strike.bash', import.meta.url), join(directory, 'strike.bash'));
  const isUsed = (path: string) =>
    /^(host-\d+\/|databases\/|rare\/|before\/(?!watch)|rollback|recover|check)/u.test(path);
  editScripts((script, path) => (isUsed(path) ? instrument(script, directory) : script));
  const transcript: string[] = [];
  await simulate(scenario, (text) => transcript.push(text)).catch((cause: unknown) => {
    throw new Error(`${name} fails without a fault:\n${transcript.join('\n')}`, { cause });
  });
  rmSync(join(directory, 'playing'));

  const played = readdirSync(join(directory, 'starts')).map((number): Start => {
    const folder = join(directory, 'starts', number);
    const [host = '', ...words] = readLines(join(folder, 'command'));
    const title = `${name} ${number} ${basename(words[0] ?? '')} on ${host}`;
    return {
      title,
      host,
      words,
      copy: join(folder, 'world'),
      sites: readLines(join(folder, 'sites')),
    };
  });
  const isGuided = ({ words }: Start) => words[0]?.endsWith('/recover.sh') === true;
  const isStep = ({ title }: Start) => / (promote|repair)\.sh /u.test(title);
  const scripts = played
    .filter((start) => !isGuided(start) && !isPartOfPhase(start))
    .map((start) => ({ ...start, sites: listSitesWithParts(start, played) }))
    .sort((a, b) => Number(isStep(b)) - Number(isStep(a)) || countSites(a) - countSites(b));
  const guided = played.filter(isGuided);
  const varied = variations.map(({ name: variation, script, editWords, ...rest }): Start => {
    const start = played.find(({ words }) => script.test(words.join(' ')));
    if (start === undefined) throw new Error(`${name} runs no script for "${variation}"`);
    const words = editWords?.(start.words) ?? start.words;
    return { ...omitSites(start), title: `${start.title}, ${variation}`, words, ...rest };
  });
  const first = guided.filter(({ host }) => host === 'host-1').slice(0, 2);
  return [...scripts, ...varied, ...first.flatMap(listLooks), ...guided.reverse()];
}

/** These are struck while their phase runs. */
const isPartOfPhase = ({ words: [script = ''] }: Start) => /\/(check\.sh$|rare\/)/u.test(script);

function listSitesWithParts(start: Start, played: readonly Start[]): readonly string[] {
  const following = played.slice(played.indexOf(start) + 1);
  const end = following.findIndex((each) => !isPartOfPhase(each));
  return [start, ...following.slice(0, end)].flatMap(({ sites = [] }) => sites);
}

const countSites = ({ sites = [] }: Start) => sites.length;

/** The script to which others leave what they could not do about a promotion. */
export const getPromotion = (start: Start): Start => ({
  ...start,
  host: 'host-1',
  words: [
    join(bundlesDirectory, 'any/databases/promote.sh'),
    ...['--host', 'host-1', '--recovery-host', 'host-1'],
    '--apply',
    '--finish-only',
  ],
  isAttended: false,
  isStep: true,
});

const omitSites = ({ sites: _, ...start }: Start): Start => start;

/** What an operator may run instead of `recover.sh --yes`, to see what it would do. */
function listLooks(start: Start): readonly Start[] {
  const [script = ''] = start.words;
  return [
    { ...omitSites(start), title: `${start.title}, --status`, words: [script, '--status'] },
    { ...omitSites(start), title: `${start.title}, declined`, words: [script], isAttended: true },
  ];
}

export function restoreWorld({ copy, change }: Start, fault?: Fault): void {
  const code = 'source "$WORLD_HOME/copy.bash"; rm -rf -- "$WORLD"; copy_world "$1" "$WORLD"';
  // The scenario's own kill is removed: it counts changes, so it would hit a rerun that makes more of them.
  runOutsideSimulatedHosts(`${code}; rm -f -- "$WORLD"/before-change-*`, [copy]);
  if (change !== undefined) changeWorld(change);
  for (const name of ['armed', 'struck', 'sites']) rmSync(join(directory, name), { force: true });
  if (fault !== undefined)
    writeFileSync(join(directory, 'armed'), `${fault.site}\n${fault.mode}\n`);
}

/** Runs the command, and then lets the world react for as long as an operator takes to read its output. */
export async function runStart({ scenario }: World, start: Start): Promise<Result> {
  const { host, words, isAttended, isStep, preparation } = start;
  if (preparation !== undefined) withoutFault(() => runOnHost(host, preparation(words)));
  const command = `${isStep ? 'env PLAN_LOCK_FD=none ' : ''}bash ${words.join(' ')}`;
  const notes = { incident: scenario, backup: offsiteBackup, recoveryHost: scenario.firstHost };
  const answers = { ...createAnswers(notes, host), confirmation: () => 'no' };
  const result = isAttended
    ? await runOnTerminal(host, command, (screen) => findAnswer(answers, screen)?.())
    : runOnHost(host, command);
  changeWorld('tick 40');
  return result;
}

function withoutFault(run: () => void): void {
  const [armed, paused] = [join(directory, 'armed'), join(directory, 'paused')];
  const isArmed = existsSync(armed);
  if (isArmed) renameSync(armed, paused);
  run();
  if (isArmed) renameSync(paused, armed);
}

export function checkInvariants(result: Result): void {
  checkNoSafetyViolation(false);
  checkNoSecretLeaked(result);
  // jq may complain about half of an answer, and bash lists every stage of a pipeline that was killed.
  checkNoShellErrors(
    result.output.replace(/^jq: error.*|line \d+: +\d+ (Done|Exit \d+) .*/gmu, ''),
  );
}
