// Merges log entries from several hosts into a timeline for the post-mortem.

import { compareText } from '../text/characters.ts';
import { pluralize } from '../text/pluralize.ts';
import type { Entry } from './entry.ts';

/** One run with --apply. The result fields are null if it was interrupted. */
interface Run {
  /** UTC, ISO 8601. Without an end it is the time of the first change, which comes after the checks. */
  readonly began: string;
  readonly host: string;
  readonly plan: string;
  readonly incident: number;
  readonly script: string;
  readonly sha256: string | null;
  readonly arguments: readonly string[];
  readonly login: string | null;
  readonly ended: string | null;
  readonly status: number | null;
  readonly step: string | null;
  readonly seconds: number | null;
  readonly changes: number | null;
}

export interface Timeline {
  readonly format: 'record/1';
  readonly runs: readonly Run[];
  /** Each statement of loss, with its host and the time it was first recorded. */
  readonly losses: readonly Statement[];
  /** Each set of hosts that a person confirmed as stopped. */
  readonly confirmations: readonly Statement[];
}

interface Statement {
  readonly time: string;
  readonly host: string;
  readonly login: string | null;
  readonly text: string;
}

/** The timeline of the entries, by time. The same entry in two files counts once. */
export function buildTimeline(entries: readonly Entry[]): Timeline {
  const distinct = [...new Map(entries.map((each) => [JSON.stringify(each), each])).values()];
  const sorted = distinct
    .map((entry) => ({ entry, time: utc(entry.time) }))
    .sort((a, b) => compareText(a.time, b.time));
  const ends = new Map<string, (typeof sorted)[number]>();
  for (const each of sorted) if (each.entry.event === 'end') ends.set(keyOf(each.entry), each);
  const runs = sorted.flatMap(({ entry, time }) => {
    if (entry.event !== 'start') return [];
    const end = ends.get(keyOf(entry));
    const { host, plan, incident, script, sha256 } = entry;
    const ended = end?.entry.event === 'end' ? end.entry : null;
    return [
      {
        ...{
          began: findStartTime(time, end?.time, ended?.seconds),
          host,
          plan,
          incident,
          script,
          sha256,
        },
        ...{ arguments: entry.arguments, login: normalizeLogin(entry.login) },
        ended: end?.time ?? null,
        status: ended?.status ?? null,
        step: ended?.step ?? null,
        seconds: ended?.seconds ?? null,
        changes: ended?.changes ?? null,
      },
    ];
  });
  return {
    format: 'record/1',
    runs,
    losses: statements(sorted, (entry) => (entry.event === 'end' ? entry.loss : null)),
    confirmations: statements(sorted, (entry) => (entry.event === 'end' ? entry.fenced : null)),
  };
}

/** Keeps the first occurrence of each message. */
function statements(
  sorted: readonly { readonly entry: Entry; readonly time: string }[],
  textOf: (entry: Entry) => string | null,
): readonly Statement[] {
  const first = new Map<string, Statement>();
  for (const { entry, time } of sorted) {
    const text = textOf(entry);
    if (text === null || text === '') continue;
    const key = `${entry.host} ${entry.plan} ${entry.incident} ${text}`;
    if (!first.has(key)) {
      first.set(key, { time, host: entry.host, login: normalizeLogin(entry.login), text });
    }
  }
  return [...first.values()];
}

/** Derives the start from the duration, because the first log line follows the preflight checks. */
function findStartTime(
  first: string,
  last: string | undefined,
  seconds: number | undefined,
): string {
  if (last === undefined || seconds === undefined) return first;
  const counted = utc(new Date(Date.parse(last) - seconds * 1000).toISOString());
  return counted < first ? counted : first;
}

function keyOf({ host, plan, script, run }: Entry): string {
  return `${host} ${plan} ${script} ${run}`;
}

/** The time in UTC. The scripts write the offset without a colon, which Date does not read. */
function utc(time: string): string {
  const date = new Date(time.replace(/([+-]\d\d)(\d\d)$/u, '$1:$2'));
  return date.toISOString().replace('.000Z', 'Z');
}

function normalizeLogin(login: string): string | null {
  return login === '' || login === '4294967295' ? null : login;
}

/** Backups and rehearsals share the log, but are not part of an incident. */
const routineScript = /^(?:before\/)?(?:snapshot|rehearse|install-timer)-on-/u;

export function formatTimeline({ runs: allRuns, losses, confirmations }: Timeline): string {
  const runs = allRuns.filter(({ script }) => !routineScript.test(script));
  const omitted = allRuns.length - runs.length;
  const plans = [...new Set(runs.map(({ plan, incident }) => `${plan}, incident ${incident}`))];
  const first = runs[0]?.began;
  const last = runs
    .flatMap(({ ended }) => ended ?? [])
    .sort()
    .at(-1);
  const lines = [
    '# Recovery timeline',
    '',
    ...plans.map((plan) => `- Plan ${plan}`),
    first === undefined
      ? '- No recovery script has run'
      : `- From ${first}${last === undefined ? '' : ` to ${last}`} (UTC, according to each host's clock)`,
    `- ${pluralize(runs.length, 'run')} in ${pluralize(countSessions(runs), 'session')}`,
    ...(omitted === 0
      ? []
      : [`- Not shown: ${pluralize(omitted, 'run')} of the backup, rehearsal and timer scripts`]),
    '',
    '| Started | Host | Script | Result | Seconds | Changes | Arguments |',
    '|---|---|---|---|---|---|---|',
    ...runs.map((run) =>
      row([
        run.began,
        run.host,
        run.script,
        formatResult(run),
        number(run.seconds),
        number(run.changes),
        run.arguments.join(' '),
      ]),
    ),
    ...section('Reported data loss', losses),
    ...section('Hosts the operator confirmed as fenced', confirmations),
    ...digests(runs),
  ];
  return `${lines.join('\n')}\n`;
}

/** Only record.jsonl includes script digests. */
function digests(runs: readonly Run[]): readonly string[] {
  const known = runs.filter(({ sha256 }) => sha256 !== '');
  if (known.length === 0) return [];
  const lines = known.map(({ script, sha256 }) => `- ${cell(script)}: sha256 ${sha256}`);
  return ['', '## Script digests', '', ...new Set(lines)];
}

function section(title: string, all: readonly Statement[]): readonly string[] {
  if (all.length === 0) return [];
  const words = all.map(
    ({ time, host, login, text }) =>
      `- ${time} on ${cell(host)}${login === null ? '' : ` (login UID ${login})`}: ${cell(text)}`,
  );
  return ['', `## ${title}`, '', ...words];
}

function countSessions(runs: readonly Run[]): number {
  return runs.filter(({ host }, at) => runs[at - 1]?.host !== host).length;
}

function formatResult({ status, step }: Run): string {
  if (status === null) return 'interrupted';
  if (status === 0) return 'done';
  return `exit status ${status}${step ? ` in step ${step}` : ''}`;
}

function number(value: number | null): string {
  return value === null ? '-' : String(value);
}

function row(cells: readonly string[]): string {
  return `| ${cells.map(cell).join(' | ')} |`;
}

/** Escapes text for a Markdown table cell. */
function cell(text: string): string {
  return text.replace(/[\\|`*_<>[\]]/gu, (sign) => `\\${sign}`).replace(/\p{Cc}/gu, ' ');
}
