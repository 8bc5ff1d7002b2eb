// Runs seeds, keeps their transcripts, and prints one line for each.

import { createHash } from 'node:crypto';
import {
  existsSync,
  mkdirSync,
  readdirSync,
  readFileSync,
  rmSync,
  statSync,
  writeFileSync,
} from 'node:fs';
import { join } from 'node:path';
import { parseArgs } from 'node:util';
import { bundlesDirectory } from './incident.ts';
import { createScenario } from './scenario.ts';
import { drawIncident, simulateSeries } from './series.ts';
import { simulate } from './simulate.ts';

/** What CI runs: a quorum that returns, one that is kept on systemd, a stale backup, a new machine, hesitation, and the old quorum. */
const defaultSeeds = ['19', '27', '16', '210', 'h10', '35'];

/** An `h` in front chooses the hesitant operator, and an `s` a series of incidents. */
function parseSeeds(range: string): readonly string[] {
  const [, prefix, first, last = first] = /^([hs]?)(\d+)(?:-(\d+))?$/u.exec(range) ?? [];
  if (first === undefined || Number(last) < Number(first))
    throw new Error(`not a seed or a range: ${range}`);
  return Array.from(
    { length: Number(last) - Number(first) + 1 },
    (_, index) => `${prefix}${Number(first) + index}`,
  );
}

/** A clean result counts only for the sources that produced it. */
function hashSources(): string {
  const { DISABLE: disabled = '' } = process.env;
  const hash = createHash('sha256').update(disabled);
  for (const directory of ['compiler', 'templates', 'test/scripts/world', 'test/simulation']) {
    for (const name of readdirSync(directory, { recursive: true, encoding: 'utf8' }).sort()) {
      const path = join(directory, name);
      if (statSync(path).isFile() && !name.endsWith('.md')) hash.update(readFileSync(path));
    }
  }
  return hash.digest('hex').slice(0, 12);
}

/** Of this process and its children. Linux counts in hundredths of a second. */
function readProcessorSeconds(): number {
  const fields = readFileSync('/proc/self/stat', 'utf8').split(' ').slice(13, 17);
  return fields.reduce((sum, ticks) => sum + Number(ticks) / 100, 0);
}

async function runSeed(seed: string, directory: string): Promise<boolean> {
  const number = Number(seed.replace(/^[hs]/u, ''));
  const isSeries = seed.startsWith('s');
  const scenario = isSeries
    ? drawIncident(number, 0)
    : createScenario(number, seed.startsWith('h'));
  const transcript = [JSON.stringify(scenario)];
  const print = (text: string) => void transcript.push(text.replaceAll(`${bundlesDirectory}/`, ''));
  const started = readProcessorSeconds();
  let isClean = true;
  let verdict: string;
  try {
    verdict = await (isSeries ? simulateSeries(number, print) : simulate(scenario, print));
  } catch (error) {
    isClean = false;
    verdict = String(error instanceof Error ? error.message : error).replaceAll('\n', ' ');
  }
  const faults = transcript.flatMap((line) => /^FAULT (\S+)/u.exec(line)?.[1] ?? []);
  const seconds = (readProcessorSeconds() - started).toFixed(1);
  const traits = [
    scenario.orchestrator,
    `${scenario.hosts.length} hosts`,
    scenario.condition,
    ...(scenario.replica ? [`replica: ${scenario.replica.history}`] : []),
    ...(scenario.hasFailedUpdate === true ? ['failed update'] : []),
    ...faults,
  ];
  const line = `${isClean ? 'ok' : 'not ok'} ${seed} (${traits.join(', ')}; ${seconds} s CPU): ${verdict}`;
  console.log(line);
  for (const kind of ['clean', 'failed'])
    rmSync(join(directory, `${seed}.${kind}`), { force: true });
  writeFileSync(
    join(directory, `${seed}.${isClean ? 'clean' : 'failed'}`),
    `${transcript.join('\n')}\n\n${line}\n`,
  );
  return isClean;
}

const { values, positionals } = parseArgs({
  options: { resume: { type: 'boolean' } },
  allowPositionals: true,
});
const seeds = (positionals.length > 0 ? positionals : defaultSeeds).flatMap(parseSeeds);
const directory = join('.cache/simulation', hashSources());
mkdirSync(directory, { recursive: true });
console.log(`Transcripts: ${directory}`);
let failed = 0;
for (const seed of seeds) {
  const hasPassed = values.resume && existsSync(join(directory, `${seed}.clean`));
  if (!hasPassed && !(await runSeed(seed, directory))) failed += 1;
}
console.log(`simulation: ${seeds.length - failed} passed, ${failed} failed`);
process.exitCode = failed > 0 ? 1 : 0;
