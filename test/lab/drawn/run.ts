// The `npm run lab:drawn` command: plays the incident of each seed on a new cluster, and prints a table.

import { appendFile, mkdir, rm } from 'node:fs/promises';
import { join } from 'node:path';
import { parseArgs } from 'node:util';
import { $ } from 'zx';
import { transcripts } from '../operator.ts';
import { cleanUp, clearLane, openState, type State, sweep } from '../state.ts';
import { describeDraw, drawIncident } from './draw.ts';
import { recover } from './loss.ts';
import { type Platform, swarm, systemd } from './platforms.ts';
import { type Operator, playDraw } from './play.ts';
import { recoverRemotely } from './remote.ts';

const usage = `usage: npm run lab:drawn -- [OPTION...] SEED|FIRST-LAST...
  --systemd   use systemd instead of Swarm
  --remote    recover with remote.sh, over SSH
  --list      only print what the seeds draw`;

type Row = { readonly seed: number; readonly hasPassed: boolean; readonly result: string };

function parseSeeds(range: string): readonly number[] {
  const [, first, last = first] = /^(\d+)(?:-(\d+))?$/u.exec(range) ?? [];
  if (first === undefined || Number(last) < Number(first))
    throw new Error(`not a seed or a range: ${range}\n${usage}`);
  return Array.from(
    { length: Number(last) - Number(first) + 1 },
    (_, index) => Number(first) + index,
  );
}

async function playSeed(
  platform: Platform,
  state: State,
  seed: number,
  operator: Operator,
): Promise<Row> {
  const draw = drawIncident(seed);
  const name = join('drawn', `${platform.name}-${seed}`);
  const folder = join(transcripts, name);
  const note = (text: string) => console.log(`${new Date().toISOString().slice(11, 19)}  ${text}`);
  const began = Date.now();
  note(`== ${seed}: ${describeDraw(draw)}`);
  await rm(folder, { recursive: true, force: true });
  await mkdir(folder, { recursive: true });
  const { verdicts, faults } = await playDraw(
    platform,
    state,
    { name, note },
    draw,
    operator,
  ).catch((error: unknown) => ({
    verdicts: [],
    faults: [error instanceof Error ? error.message : String(error)],
  }));
  const hasPassed = faults.length === 0;
  if (!hasPassed) {
    await appendFile(join(folder, 'transcript.txt'), `FAILED: ${faults.join('\n')}\n`);
    await platform.keepLogs(name, state);
  }
  await clearLane(state);
  const seconds = ((Date.now() - began) / 1000).toFixed(0);
  const result = hasPassed
    ? `passed in ${seconds} s: ${verdicts.join(', ') || 'no database is left'}`
    : `FAILED after ${seconds} s: ${faults.map((text) => text.split('\n')[0]).join('; ')} (${folder})`;
  note(result);
  return { seed, hasPassed, result };
}

function printTable(rows: readonly Omit<Row, 'hasPassed'>[]): void {
  const lines = rows.map(
    ({ seed, result }) => [String(seed), describeDraw(drawIncident(seed)), result] as const,
  );
  const width = Math.max(...lines.map(([, drawn]) => drawn.length));
  for (const [seed, drawn, result] of [['SEED', 'DRAWN', 'RESULT'] as const, ...lines])
    console.log(`${seed.padEnd(6)}  ${drawn.padEnd(width)}  ${result}`);
}

async function main(): Promise<number> {
  const { values, positionals } = parseArgs({
    options: {
      systemd: { type: 'boolean' },
      remote: { type: 'boolean' },
      list: { type: 'boolean' },
      help: { type: 'boolean' },
    },
    allowPositionals: true,
  });
  const seeds = positionals.flatMap(parseSeeds);
  if (values.help || seeds.length === 0) {
    console.log(usage);
    return values.help ? 0 : 2;
  }
  if (values.list) {
    printTable(seeds.map((seed) => ({ seed, result: '-' })));
    return 0;
  }
  const platform = values.systemd ? systemd : swarm;
  const operator = values.remote ? recoverRemotely : recover;
  await platform.meetRequirements();
  if (platform === swarm) await $({ quiet: true })`npm run --silent build`;
  await sweep();
  const state = await openState('drawn');
  const rows: Row[] = [];
  const { promise: interruption, resolve: interrupt } = Promise.withResolvers<null>();
  for (const signal of ['SIGINT', 'SIGTERM', 'SIGHUP']) process.once(signal, () => interrupt(null));
  try {
    for (const seed of seeds) {
      const row = await Promise.race([playSeed(platform, state, seed, operator), interruption]);
      if (row === null) return 130;
      rows.push(row);
    }
  } finally {
    printTable(rows);
    await cleanUp(state);
  }
  return rows.every(({ hasPassed }) => hasPassed) ? 0 : 1;
}

const status = await main().catch((error: unknown) => {
  console.error(`lab: ${error instanceof Error ? error.message : String(error)}`);
  return 2;
});
// An interrupted incident must not keep this process alive.
process.exit(status);
