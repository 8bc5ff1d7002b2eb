// Merges log entries from several hosts into a timeline for the post-mortem.

import { compareText } from '../text/characters.ts';
import { pluralize } from '../text/pluralize.ts';
import type { Entry } from './entry.ts';
import { describeMilestone } from './milestone.ts';
import { describeNodeHistory, type NodeHistory } from './nodes.ts';
import { describeFailure, describeStatus, getScriptAction, type Run } from './run.ts';
import { type Summary, summarizeRecoveries } from './summary.ts';

export interface Timeline {
  readonly format: 'record/1';
  /** A summary of each recovery in the logs. */
  readonly summaries: readonly Summary[];
  readonly runs: readonly Run[];
  /** Each reported data loss and each dropped node, with the host and time at which it was first logged. */
  readonly losses: readonly Statement[];
  /** Each set of hosts that a person confirmed as stopped. */
  readonly confirmations: readonly Statement[];
  /** Each restore plan that phase 1 has applied, by its checksum. */
  readonly restorePlans: readonly Statement[];
}

interface Statement {
  readonly time: string;
  readonly host: string;
  readonly login: string | null;
  readonly text: string;
}

/** Builds the timeline from the log entries of all hosts. An entry that appears in two files counts once. */
export function buildTimeline(entries: readonly Entry[]): Timeline {
  const distinct = [...new Map(entries.map((each) => [JSON.stringify(each), each])).values()];
  const sorted = distinct
    .map((entry) => ({ entry, time: convertToUtc(entry.time) }))
    .sort((a, b) => compareText(a.time, b.time));
  const ends = new Map<string, (typeof sorted)[number]>();
  for (const each of sorted) if (each.entry.event === 'end') ends.set(getRunKey(each.entry), each);
  const facts = sorted.flatMap(({ entry, time }) =>
    entry.event === 'fact' ? { ...entry, time } : [],
  );
  const errors = new Map(
    facts.flatMap((fact) => (fact.kind === 'failure' ? [[getRunKey(fact), fact.text]] : [])),
  );
  const confirmed = Map.groupBy(
    facts.flatMap((fact) => (fact.kind === 'confirmed' ? fact : [])),
    getRunKey,
  );
  const started = sorted.flatMap(({ entry, time }) => {
    if (entry.event !== 'start') return [];
    const key = getRunKey(entry);
    const end = ends.get(key);
    const { host, plan, incident, script, sha256 } = entry;
    const ended = end?.entry.event === 'end' ? end.entry : null;
    const run: Run = {
      began: findStartTime(time, end?.time, ended?.seconds),
      ...{ host, plan, incident, script, sha256 },
      ...{ arguments: entry.arguments, login: parseLoginUid(entry.login) },
      user: entry.user ?? null,
      confirmed: confirmed.get(key)?.map(({ text }) => text) ?? [],
      ended: end?.time ?? null,
      status: ended?.status ?? null,
      step: ended?.step ?? null,
      seconds: ended?.seconds ?? null,
      changes: ended?.changes ?? null,
      failure: describeFailure(ended?.status ?? null, errors.get(key)),
    };
    return [[key, run] as const];
  });
  const runs = started.map(([, run]) => run);
  const origins = new Map(started);
  const summaries = summarizeRecoveries(
    runs.filter((run) => !isRoutineMaintenance(run)),
    facts.map((fact) => ({ ...fact, origin: origins.get(getRunKey(fact)) })),
  );
  const drops = summaries
    .flatMap(({ events }) => events.filter(({ kind }) => kind === 'drop'))
    .map(({ time, host, text }) => ({ time, host, login: null, text }));
  const read = (kind: 'loss' | 'fenced' | 'restore-plan') => (entry: Entry) => {
    if (entry.event === 'end' && kind !== 'restore-plan') return entry[kind];
    return entry.event === 'fact' && entry.kind === kind ? entry.text : null;
  };
  return {
    format: 'record/1',
    summaries,
    runs,
    losses: [...listDistinctMessages(sorted, read('loss')), ...drops].sort((a, b) =>
      compareText(a.time, b.time),
    ),
    confirmations: listDistinctMessages(sorted, read('fenced')),
    restorePlans: listDistinctMessages(sorted, read('restore-plan')),
  };
}

/** Returns each distinct message once for each host and recovery, with the time of its first occurrence. */
function listDistinctMessages(
  sorted: readonly { readonly entry: Entry; readonly time: string }[],
  textOf: (entry: Entry) => string | null,
): readonly Statement[] {
  const first = new Map<string, Statement>();
  for (const { entry, time } of sorted) {
    const text = textOf(entry);
    if (text === null || text === '') continue;
    const key = `${entry.host} ${entry.plan} ${entry.incident} ${text}`;
    if (!first.has(key)) {
      first.set(key, { time, host: entry.host, login: parseLoginUid(entry.login), text });
    }
  }
  return [...first.values()];
}

/**
 * Computes when a script run began, from the run's duration. The time of its first log line would be too late, because
 * that line is written only after the preflight checks.
 */
function findStartTime(
  first: string,
  last: string | undefined,
  seconds: number | undefined,
): string {
  if (last === undefined || seconds === undefined) return first;
  const counted = convertToUtc(new Date(Date.parse(last) - seconds * 1000).toISOString());
  return counted < first ? counted : first;
}

function getRunKey({ host, plan, script, run }: Entry): string {
  return `${host} ${plan} ${script} ${run}`;
}

/** Converts a logged time to UTC. The scripts write an offset as +0100, but Date needs +01:00. */
function convertToUtc(time: string): string {
  const date = new Date(time.replace(/([+-]\d\d)(\d\d)$/u, '$1:$2'));
  return date.toISOString().replace('.000Z', 'Z');
}

/** Returns a login UID, or null if there is none. Linux reports a missing login UID as 4294967295. */
function parseLoginUid(login: string): string | null {
  return login === '' || login === '4294967295' ? null : login;
}

/** Whether a script run is a backup or a rehearsal. These write to the same log, but are not part of an incident. */
const isRoutineMaintenance = (run: Run) =>
  ['snapshot', 'rehearse', 'install-timer'].includes(getScriptAction(run));

export function formatTimeline({
  summaries,
  runs: allRuns,
  losses,
  confirmations,
  restorePlans,
}: Timeline): string {
  const runs = allRuns.filter((run) => !isRoutineMaintenance(run));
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
    ...summaries.flatMap((summary) => formatRecoverySummary(summary, summaries.length > 1)),
    '## Runs',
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
    '| Started | Host | User | Script | Result | Seconds | Changes | Arguments |',
    '|---|---|---|---|---|---|---|---|',
    ...runs.map((run) =>
      formatTableRow([
        run.began,
        run.host,
        run.user ?? '-',
        run.script,
        formatRunResult(run),
        formatNumberOrDash(run.seconds),
        formatNumberOrDash(run.changes),
        run.arguments.join(' '),
      ]),
    ),
    ...formatSection('Runs that did not succeed', runs.flatMap(describeFailedRun)),
    ...formatSection('Reported data loss', losses),
    ...formatSection('Hosts the operator confirmed as fenced', confirmations),
    ...formatSection('Restore plans that were applied', restorePlans),
    ...formatSection('Effects that the operator confirmed', runs.flatMap(listConfirmedEffects)),
    ...formatScriptDigests(runs),
  ];
  return `${lines.join('\n')}\n`;
}

function formatRecoverySummary(
  { plan, incident, began, events, nodes, verdict }: Summary,
  isOneOfMany: boolean,
) {
  const hasQuorum = events.some(({ kind }) => kind === 'quorum');
  const absent = Object.entries({
    promotion: 'promotion',
    drop: 'dropped node',
    repair: 'repaired table',
  })
    .filter(([kind]) => !events.some((event) => event.kind === kind))
    .map(([, words]) => `no ${words}`);
  const missing = [...(hasQuorum ? [] : ['no return of quorum']), ...absent];
  return [
    `## Summary${isOneOfMany ? ` of plan ${escapeTableCell(plan)}, incident ${incident}` : ''}`,
    '',
    `- ${began}: The first script began`,
    ...events.map((event) => `- ${escapeTableCell(describeMilestone(event))}`),
    ...(missing.length === 0 ? [] : [`- These logs show ${missing.join(', ')}`]),
    '',
    `**Verdict:** ${escapeTableCell(verdict.text)}`,
    '',
    ...verdict.databases.map(({ database, time, status, work }) => {
      const { open, accepted } = splitFindings(work);
      const left = (open && `. Left to do: ${open}`) + (accepted && `. Accepted: ${accepted}`);
      return escapeTableCell(`- Database ${database} at ${time}: ${status}${left}`);
    }),
    ...(verdict.databases.length === 0 ? [] : ['']),
    ...(nodes.length === 0
      ? []
      : [
          '### Database nodes',
          '',
          ...nodes.flatMap((node) => formatNodeHistory(node, verdict)),
          '',
        ]),
  ];
}

/** Separates the findings that the operator has accepted, which the event marks with a prefix, from the others. */
function splitFindings(work: readonly string[]) {
  const prefix = 'accepted: ';
  const accepted = work.filter((text) => text.startsWith(prefix));
  return {
    open: work.filter((text) => !accepted.includes(text)).join('; '),
    accepted: accepted.map((text) => text.slice(prefix.length)).join('; '),
  };
}

/** Lists what has happened to a node, and which findings of its database nobody has accepted. */
function formatNodeHistory(history: NodeHistory, { databases }: Summary['verdict']) {
  const [id] = history.node.split(':');
  const verdict = databases.find(({ database }) => database === id);
  const open = verdict && splitFindings(verdict.work).open;
  const sentences = [
    ...describeNodeHistory(history),
    open === undefined
      ? `Database ${id} has no verdict in these logs`
      : `Still open in ${id}: ${open || 'nothing'}`,
  ];
  return [
    `- ${escapeTableCell(history.node)}`,
    ...sentences.map((text) => `  - ${escapeTableCell(text)}`),
  ];
}

function describeFailedRun({
  began,
  ended,
  host,
  login,
  script,
  failure,
}: Run): readonly Statement[] {
  return failure === null
    ? []
    : [{ time: ended ?? began, host, login, text: `${script} ${failure}` }];
}

function listConfirmedEffects({ began, host, login, confirmed }: Run): readonly Statement[] {
  return confirmed.map((text) => ({ time: began, host, login, text }));
}

/** Lists the SHA-256 of each script that ran. Only the older record.jsonl has these digests; a log does not. */
function formatScriptDigests(runs: readonly Run[]): readonly string[] {
  const known = runs.filter(({ sha256 }) => sha256 !== '');
  if (known.length === 0) return [];
  const lines = known.map(({ script, sha256 }) => `- ${escapeTableCell(script)}: sha256 ${sha256}`);
  return ['', '## Script digests', '', ...new Set(lines)];
}

function formatSection(title: string, all: readonly Statement[]): readonly string[] {
  if (all.length === 0) return [];
  const words = all.map(
    ({ time, host, login, text }) =>
      `- ${time} on ${escapeTableCell(host)}${login === null ? '' : ` (login UID ${login})`}: ${escapeTableCell(text)}`,
  );
  return ['', `## ${title}`, '', ...words];
}

/** Counts the operator's sessions. Consecutive runs on the same host count as one session. */
function countSessions(runs: readonly Run[]): number {
  return runs.filter(({ host }, at) => runs[at - 1]?.host !== host).length;
}

function formatRunResult({ status, step }: Run): string {
  const words = describeStatus(status);
  if (status === null || status === 0) return words;
  return `${words} (exit status ${status}${step ? ` in step ${step}` : ''})`;
}

function formatNumberOrDash(value: number | null): string {
  return value === null ? '-' : String(value);
}

function formatTableRow(cells: readonly string[]): string {
  return `| ${cells.map(escapeTableCell).join(' | ')} |`;
}

/** Escapes text for a Markdown table cell. */
function escapeTableCell(text: string): string {
  return text.replace(/[\\|`*_<>[\]]/gu, (sign) => `\\${sign}`).replace(/\p{Cc}/gu, ' ');
}
