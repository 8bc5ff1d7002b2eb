// Fails each call site of a recovery in turn, and prints one line for each fault that the scripts handle wrongly.

import { mkdirSync, writeFileSync } from 'node:fs';
import { parseArgs } from 'node:util';
import { Finding } from '../../../compiler/drill/invariants.ts';
import { createRandom } from '../../tools/random.ts';
import { noteReached, reportCoverage } from './coverage.ts';
import {
  checkAdmission,
  checkRerun,
  describeOutcome,
  isSameResult,
  type Outcome,
  wasStoppedAtOnce,
} from './outcome.ts';
import {
  checkInvariants,
  type Fault,
  getPromotion,
  hasStruck,
  playRecovery,
  readReachedSites,
  restoreWorld,
  runStart,
  type Start,
  worldDirectory,
} from './starts.ts';
import { type World, worlds } from './worlds.ts';

const { values: options } = parseArgs({
  options: {
    worlds: { type: 'string', default: '' },
    sites: { type: 'string', default: '' },
    percent: { type: 'string', default: '100' },
    sample: { type: 'boolean', default: false },
    seed: { type: 'string', default: '1' },
    lane: { type: 'string', default: '1/1' },
  },
});
const [lane = 1, lanes = 1] = options.lane.split('/').map(Number);
const { below, chance } = createRandom(Number(options.seed));
const isChosen = (site: string) =>
  new RegExp(options.sites, 'u').test(site) &&
  chance(site, Number(options.percent)) &&
  below(`lane ${site}`, lanes) === lane - 1;

const transcripts = '.cache/sweep';
const struckSites = new Set<string>();
/** A failure there has ended its script. The others are struck again wherever the right answer is a bad one. */
const fatalSites = new Set<string>();
const failedSites = new Set<string>();
/** With --sample, each world gets one fault, at a site that none of the worlds before it has reached. */
const sitesOfEarlierWorlds = new Set<string>();
let runs = 0;

async function runTwice(world: World, start: Start): Promise<Outcome> {
  restoreWorld(start);
  const results = [await runStart(world, start), await runStart(world, start)];
  return describeOutcome(worldDirectory, results);
}

/** `reruns` has the states of the world from which a rerun is known to finish. */
async function strike(
  world: World,
  start: Start,
  usual: Outcome,
  fault: Fault,
  reruns: Set<string>,
) {
  restoreWorld(start, fault);
  const results = [await runStart(world, start)];
  const struck = describeOutcome(worldDirectory, results);
  if (!hasStruck()) return undefined; // only a slower or a faster run reaches it
  runs += 1;
  struckSites.add(fault.site);
  try {
    results.forEach(checkInvariants);
    if (isSameResult(usual, struck)) return struck;
    checkAdmission(usual, struck);
    const state = struck.facts.join();
    if (reruns.has(state)) return struck;
    const rerun = await runStart(world, start);
    // recover.sh would go on with this script, but then with all that follows.
    if (/A later step/u.test(struck.output) && !/recover\.sh/u.test(start.title))
      results.push(await runStart(world, getPromotion(start)));
    results.push(rerun);
    results.forEach(checkInvariants);
    const ending = describeOutcome(worldDirectory, results);
    // A second recover.sh may go on to work that the first has left for its next run, with or without a fault.
    const mayGoOn = /recover\.sh/u.test(start.title) && !isSameResult(usual, ending);
    checkRerun(ending, mayGoOn ? [usual, await runTwice(world, start)] : [usual]);
    reruns.add(state);
  } catch (error) {
    if (!(error instanceof Finding)) throw error;
    const line = `not ok ${fault.site}, ${fault.mode} (${start.title}): ${error.message}`;
    const outputs = [
      line,
      ...results.map(({ output }) => output),
      'Without the fault:',
      usual.output,
    ];
    console.log(line.slice(0, 700));
    writeFileSync(
      `${transcripts}/${fault.site.replaceAll(' ', '-')}.${fault.mode}`,
      outputs.join('\n\n'),
    );
    failedSites.add(fault.site);
  }
  return struck;
}

async function sweepStart(world: World, start: Start): Promise<void> {
  const done = start.isBadNews ? fatalSites : struckSites;
  const isDue = (site: string) =>
    isChosen(site) && !done.has(site) && !sitesOfEarlierWorlds.has(site);
  noteReached(start.sites ?? []);
  if (start.sites?.some(isDue) === false) return;
  restoreWorld(start);
  const usual = describeOutcome(worldDirectory, [await runStart(world, start)]);
  if (start.expected?.test(usual.output) === false)
    throw new Error(`${start.title} does not print ${start.expected}:\n${usual.output}`);
  noteReached(readReachedSites());
  const due = readReachedSites().filter(isDue);
  const sites = options.sample ? due.splice(below(start.title, due.length), 1) : due;
  const reruns = new Set<string>();
  const began = Date.now();
  for (const site of sites) {
    const attempt = (mode: Fault['mode']) => strike(world, start, usual, { site, mode }, reruns);
    const failed = await attempt('message');
    if (failed === undefined) continue;
    const killed = await attempt('killed');
    if (wasStoppedAtOnce(failed) && killed !== undefined && wasStoppedAtOnce(killed))
      fatalSites.add(site);
    // A script that has not stopped at the status alone may have read the message.
    else if (!site.includes('-subshell')) await attempt('silent');
  }
  console.log(
    `# ${start.title}: ${sites.length} sites, ${Math.round((Date.now() - began) / 1000)} s`,
  );
}

mkdirSync(transcripts, { recursive: true });
for (const world of worlds.filter(({ name }) => new RegExp(options.worlds, 'u').test(name))) {
  const [starts, struckBefore] = [await playRecovery(world), struckSites.size];
  for (const start of starts) {
    if (!options.sample || struckSites.size === struckBefore) await sweepStart(world, start);
  }
  if (!options.sample) continue;
  if (struckSites.size === struckBefore) throw new Error(`no fault has struck in ${world.name}`);
  for (const site of starts.flatMap(({ sites = [] }) => sites)) sitesOfEarlierWorlds.add(site);
}
if (lane === 1) reportCoverage(`${transcripts}/unreached.txt`);
const failed = failedSites.size;
console.log(`lane: ${struckSites.size - failedSites.size} passed, ${failed} failed, ${runs} runs`);
process.exitCode = failed > 0 ? 1 : 0;
