// Where the time of a recovery goes, from the time stamps of its output.

import { cpus } from 'node:os';
import { hostOf } from '../cluster.ts';
import { run } from '../machines.ts';
import type { Incident } from './incident.ts';

const secondsPerDay = 86_400;

/** Each line of output, with the seconds until the next. Every step begins with a line. */
export function timeLines(output: string): readonly { text: string; seconds: number }[] {
  const lines = [...output.matchAll(/^(\d\d:\d\d:\d\d) {2}(.*)/gmu)].map(([, time, text = '']) => ({
    text,
    at: Date.parse(`1970-01-01T${time}Z`) / 1000,
  }));
  return lines.map(({ text, at }, index) => ({
    text,
    seconds: ((lines[index + 1]?.at ?? at) - at + secondsPerDay) % secondsPerDay,
  }));
}

export async function recordProfile(
  { cluster, commands, record }: Incident,
  survivor: string,
): Promise<void> {
  const { stdout: jq } = await run(hostOf(cluster, survivor).machine, ['jq', '--version']);
  const lines = commands.flatMap(({ host, output }) =>
    timeLines(output).map((line) => ({ host, ...line })),
  );
  const silence = Math.max(...lines.map(({ seconds }) => seconds));
  const steps = lines
    .filter(({ seconds }) => seconds > 1)
    .map(
      ({ host, seconds, text }) =>
        `${String(seconds).padStart(5)} s  ${host}  ${text.slice(0, 100)}\n`,
    );
  await record(
    `${cpus().length} x ${cpus()[0]?.model}, ${jq.trim()}; the longest silence was ${silence} s`,
    steps.join(''),
  );
}
