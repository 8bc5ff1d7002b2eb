// Extracts the start and end of each run from plan-recovery/log, whose lines are `TIME  SCRIPT  MESSAGE`.

import { actions } from '../plan/names.ts';
import type { Entry } from './entry.ts';

const logLine = /^(\d{4}-\d\d-\d\d) (\d\d:\d\d:\d\d[+-]\d{4}) {2}(\S+-on-\S+\.sh) {2}(.*)$/gmu;

interface LoggedRun {
  readonly script: string;
  readonly host: string;
  readonly time: string;
  readonly arguments: string;
  readonly messages: string[];
  end?: { readonly time: string; readonly status: number };
}

export function parseLog(text: string): readonly Entry[] {
  // One log can span several incidents. A run that names none belongs to the one before it.
  let recovery = findRecovery(text) ?? { plan: '', incident: 1 };
  return splitRuns(text).flatMap((run, index): readonly Entry[] => {
    const { script, host, time, messages, end } = run;
    const collect = (pattern: RegExp) =>
      messages.flatMap((message) => pattern.exec(message)?.[1] ?? []);
    recovery =
      findRecovery(messages.filter((message) => !message.endsWith('/superseded')).join('\n')) ??
      recovery;
    const common = { ...recovery, script, host, run: `${time} ${index}`, login: '' };
    const start = {
      ...common,
      event: 'start',
      time,
      sha256: '',
      arguments: run.arguments.split(' '),
    } as const;
    if (end === undefined) return [start];
    const fenced = [run.arguments, ...collect(/^Confirmed: (.*)/u)]
      .join(' ')
      .matchAll(/--fenced[ =](\S+)/gu);
    return [
      start,
      {
        ...common,
        ...end,
        event: 'end',
        seconds: (Date.parse(end.time) - Date.parse(time)) / 1000,
        changes: collect(/^run: (.*)/u).length,
        step: collect(/^== (\d\.\w+)/u).at(-1) ?? '',
        // plan/4 scripts wrote "Left out".
        loss: collect(/^(?:Data loss|At risk|Left out): (.*)/u).join('; '),
        fenced: [...new Set([...fenced].flatMap(([, hosts = '']) => hosts.split(',')))].join(' '),
      },
    ];
  });
}

/** Runs are tracked by script, because a backup may still be uploading when another script starts. */
function splitRuns(text: string): readonly LoggedRun[] {
  const runs: LoggedRun[] = [];
  const open = new Map<string, LoggedRun>();
  const lines = [...text.matchAll(logLine)];
  const hosts = mapHosts([...new Set(lines.map(([, , , script = '']) => script))]);
  for (const [, day, clock, script = '', message = ''] of lines) {
    const time = `${day}T${clock}`;
    if (Number.isNaN(Date.parse(time))) continue;
    const host = hosts.get(script) ?? '';
    const args = /^All checks passed: (.*)/u.exec(message)?.[1];
    const run: LoggedRun | undefined =
      args === undefined ? open.get(script) : { script, host, time, arguments: args, messages: [] };
    if (run === undefined) continue;
    if (args !== undefined) {
      runs.push(run);
      open.set(script, run);
    }
    run.messages.push(message);
    const status = /^exit status (\d+)$/u.exec(message)?.[1];
    if (status !== undefined) {
      run.end = { time, status: Number(status) };
      open.delete(script);
    }
  }
  return runs;
}

const ownHost = new RegExp(
  `^(?:.*/)?(?:\\d+-)?(?:${Object.values(actions).join('|')})-on-(.+)\\.sh$`,
  'u',
);

/**
 * Maps each script to the host that it ran on. An id may contain `-on-`, which makes `remove-A-on-B` ambiguous.
 * The scripts that name only one host decide it.
 */
function mapHosts(scripts: readonly string[]): ReadonlyMap<string, string> {
  const known = scripts.flatMap((script) => ownHost.exec(script)?.[1] ?? []);
  const findHost = (script: string) =>
    ownHost.exec(script)?.[1] ??
    known.find((host) => script.endsWith(`-on-${host}.sh`)) ??
    script.replace(/^.*-on-|\.sh$/gu, '');
  return new Map(scripts.map((script) => [script, findHost(script)]));
}

/** Reads the plan and incident from the first mention of plan-recovery/PLAN-N. */
function findRecovery(text: string) {
  const [, plan, incident] = /plan-recovery\/([a-z0-9-]+-[0-9a-f]{12})-(\d+)\b/u.exec(text) ?? [];
  return plan === undefined ? null : { plan, incident: Number(incident) };
}
