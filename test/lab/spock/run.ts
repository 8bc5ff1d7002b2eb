// The `npm run lab:spock` command: takes one cluster through a series of incidents, and compares the verdicts.

import { appendFile, mkdir } from 'node:fs/promises';
import { join } from 'node:path';
import { parseArgs } from 'node:util';
import { $ } from 'zx';
import { buildTools } from '../../tools/build.ts';
import { hostOf } from '../cluster.ts';
import { dockerEngine } from '../engine/build.ts';
import { controlPlane } from '../image.ts';
import { keepLogs } from '../logs.ts';
import { createNetwork, run } from '../machines.ts';
import { transcripts } from '../operator.ts';
import { meetRequirements } from '../requirements.ts';
import type { Stage } from '../stage.ts';
import { cleanUp, clearLane, openState, resumeState, type State, sweep } from '../state.ts';
import { createSpockCluster } from './cluster.ts';
import { type Draw, everyShape, nameDraw, parseDraw } from './draw.ts';
import { loadCluster, saveCluster, type Veteran } from './kept.ts';
import { createDatabase } from './ordinary.ts';
import { deliverBundle, directory, playRecovery, type Result } from './recovery.ts';
import { regionalHosts, separateRegions } from './regions.ts';
import { saveImages } from './registry.ts';
import { listDatabases } from './shapes.ts';
import { formatSummary, hasPassed, type Played } from './summary.ts';

const usage = `usage: npm run lab:spock -- [OPTION...] [SHAPE[:WORD...][:HOST]...]
  SHAPE       return, destroyed, lagging, young, site, second, diverged, migrated, interrupted, cancelled, crashed, large,
              reconsidered, partition, promoted or promoted-large. finish continues a kept cluster's last recovery
  WORD        idle, no-backup, drift, pgbench, recipe, registry, no-dns, slow, next, cuts or deploy
  --regions   build three regions with a server and a client each, for the shapes return, destroyed, together,
              client-returns, regions-return and regions-destroyed
  --all       the first six shapes, under load and idle
  --seed S    decides the survivors that are not named (default 1)
  --keep      leave the cluster running, and stop at a recovery that does not finish. The next run continues on it
  --fresh     remove a kept cluster first`;

const lane = 'spock';

async function main(): Promise<number> {
  const { values, positionals } = parseArgs({
    options: {
      all: { type: 'boolean', default: false },
      seed: { type: 'string', default: '1' },
      regions: { type: 'boolean', default: false },
      keep: { type: 'boolean', default: false },
      fresh: { type: 'boolean', default: false },
      help: { type: 'boolean', default: false },
    },
    allowPositionals: true,
  });
  const { seed, keep } = values;
  const names = [...positionals, ...(values.all ? everyShape : [])];
  const draws = names.map((name, index) => parseDraw(name, `${seed} named ${index}`));
  if (values.help || (draws.length === 0 && !values.fresh)) {
    console.log(usage);
    return values.help ? 0 : 2;
  }

  await meetRequirements('current');
  const kept = values.fresh ? null : await resumeState(lane);
  if (kept === null) await sweep();
  const state = kept ?? (await openState(lane));
  const played: Played[] = [];
  const close = async (): Promise<void> => {
    console.log(`\n${formatSummary(played)}`);
    if (!keep) await cleanUp(state);
    else if (veteran !== null) await saveCluster(veteran);
  };
  let veteran = await loadCluster(state);
  for (const signal of ['SIGINT', 'SIGTERM', 'SIGHUP'] as const) {
    process.once(signal, () => void close().finally(() => process.exit(130)));
  }

  const folder = join('spock', new Date().toISOString().replace(/\D/gu, '').slice(0, 14));
  try {
    for (let draw = draws.shift(); draw !== undefined; draw = draws.shift()) {
      veteran ??= await buildCluster(state, keep, values.regions);
      if (draw.shape === 'second' && veteran.recoveryHosts.length === 0) {
        draws.unshift({ ...draw, shape: 'return' }, draw);
        continue;
      }
      const latest = await play(veteran, draw, join(folder, `${played.length + 1}-${draw.shape}`));
      played.push(latest);
      console.log(`\n${formatSummary(played)}\n`);
      if (latest.failure === undefined) continue;
      if (keep) break;
      veteran = null;
    }
  } finally {
    await close();
  }
  return played.every(hasPassed) ? 0 : 1;
}

const stageOf = (
  { network, controlPlane }: Pick<Stage, 'network' | 'controlPlane'>,
  name: string,
): Stage => ({
  name,
  network,
  controlPlane,
  note: (text) => console.log(`${new Date().toISOString().slice(11, 19)}  ${text}`),
});

async function buildCluster(state: State, keep: boolean, hasRegions: boolean): Promise<Veteran> {
  await clearLane(state);
  const network = await createNetwork(
    state,
    await buildTools(),
    await dockerEngine('current'),
    keep,
  );
  const stage = stageOf({ network, controlPlane: await controlPlane('1.0') }, lane);
  stage.note('== building a cluster');
  const cluster = await createSpockCluster(stage, hasRegions ? regionalHosts : undefined);
  await Promise.all(listDatabases(cluster).map((database) => createDatabase(cluster, database)));
  await deliverBundle(cluster, directory);
  const { machine } = hostOf(cluster, 'host-1');
  const rehearsal = ['bash', `${directory}/before/rehearse.sh`, '--apply'];
  const { stdout, stderr } = await run(machine, rehearsal, { timeout: 600 });
  stage.note(`the rehearsal:\n${stdout}${stderr}`);
  await saveImages(machine, directory);
  if (hasRegions) await separateRegions(cluster);
  return { cluster, recoveryHosts: [] };
}

/** Each incident gets the scripts as they are in the working tree by then. */
async function play(veteran: Veteran, draw: Draw, name: string): Promise<Played> {
  const stage = stageOf(veteran.cluster, name);
  const folder = join(transcripts, name);
  const result: Result = { verdicts: [] };
  const began = Date.now();
  stage.note(`== ${nameDraw(draw)}: ${folder}`);
  await mkdir(folder, { recursive: true });
  try {
    await $({ quiet: true })`npm run --silent build`;
    await playRecovery(stage, veteran, draw, result);
  } catch (error) {
    result.failure = error instanceof Error ? error.message : String(error);
    stage.note(`FAILED: ${result.failure}`);
  }
  const played = {
    ...result,
    name: nameDraw(draw, result.survivor),
    cutKind: stage.network.cutKind,
    seconds: (Date.now() - began) / 1000,
  };
  const failure = result.failure === undefined ? '' : `FAILED: ${result.failure}\n`;
  await appendFile(join(folder, 'transcript.txt'), `${failure}${formatSummary([played])}\n`);
  if (!hasPassed(played)) await keepLogs(name, stage.network.state);
  return played;
}

const status = await main().catch((error: unknown) => {
  console.error(`lab: ${error instanceof Error ? error.message : String(error)}`);
  return 2;
});
// Kept machines must not keep this process alive.
process.exit(status);
