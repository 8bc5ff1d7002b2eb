// Extracts each script run from the JSON events in plan-recovery/log. An event's line is `TIME  NAME:  JSON`, where
// NAME is SCRIPT@HOST or SCRIPT:TARGET@HOST. The other lines are messages for people.

import { parseLegacyLog } from '../earlier/log.ts';
import { tryParseJson } from '../io/json.ts';
import type { Entry } from './entry.ts';
import { eventSchema, extractFactsFromEvent, type LogEvent } from './events.ts';

const eventLine = /^(\d{4}-\d\d-\d\d) (\d\d:\d\d:\d\d[+-]\d{4}) {2}(\S+@(\S+)): {2}([^\n]*)/gmu;

/**
 * Matches each place where a power cut has cost the log a line break. The cut can leave half a line or NUL bytes at the
 * end of the log. The next script's first line then follows directly.
 */
const tornLine = /\0+|(?<=.)(?=\d{4}-\d\d-\d\d \d\d:\d\d:\d\d[+-]\d{4} {2}\S+(?:\.sh|@\S+) {2})/gu;

type Logged = LogEvent & {
  readonly time: string;
  readonly script: string;
  readonly machine: string;
};
type Start = Extract<Logged, { event: 'start' }>;
type Identity = Pick<Entry, 'plan' | 'incident' | 'run' | 'host' | 'script' | 'login'>;

/** Parses a host's log, which may cover several releases of plan and several recoveries. */
export function parseLog(written: string): readonly Entry[] {
  const text = written.replace(tornLine, '\n');
  const earlier = parseLegacyLog(text);
  const { runs, outside } = splitIntoScriptRuns(readEvents(text));
  // If a script run does not name its recovery, assume that it belongs to the same recovery as the previous run.
  const [first] = [
    ...earlier.slice(-1),
    ...runs.flatMap(([start]) => parseRecoveryName(start) ?? []),
  ];
  let recovery = { plan: first?.plan ?? '', incident: first?.incident ?? 1 };
  const entries = runs.flatMap(([start, ...events], index) => {
    recovery = parseRecoveryName(start) ?? recovery;
    const { machine: host, script, login, time } = start;
    return convertRunToTimelineEntries(start, events, {
      ...recovery,
      host,
      script,
      login,
      run: `${time} ${index}`,
    });
  });
  const others = outside.flatMap((event) =>
    convertEventToTimelineEntries(event, {
      ...recovery,
      host: event.machine,
      script: event.script,
      login: '',
      run: '',
    }),
  );
  return [...earlier, ...entries, ...others];
}

/** Parses the log's JSON events. Skips any event that is truncated, or that this release does not know. */
function readEvents(text: string): readonly Logged[] {
  return [...text.matchAll(eventLine)].flatMap(
    ([, day, clock, script = '', machine = '', json = '']) => {
      const time = `${day}T${clock}`;
      const { data } = eventSchema.safeParse(tryParseJson(json));
      return data === undefined || Number.isNaN(Date.parse(time))
        ? []
        : { ...data, time, script, machine };
    },
  );
}

/**
 * Groups the events into script runs. Each event is matched to its run by the script's name, because a backup can run
 * at the same time as another script.
 */
function splitIntoScriptRuns(events: readonly Logged[]) {
  const runs: [Start, ...Logged[]][] = [];
  /** The events that belong to no script run. These come from recover.sh itself. */
  const outside: Logged[] = [];
  const open = new Map<string, Logged[]>();
  for (const event of events) {
    if (event.event === 'start') {
      const run: [Start] = [event];
      runs.push(run);
      open.set(event.script, run);
    } else (open.get(event.script) ?? outside).push(event);
    if (event.event === 'end') open.delete(event.script);
  }
  return { runs, outside };
}

/** Splits a recovery's name, such as `acme-2`, into the plan's name (`acme`) and the incident's number (2). */
function parseRecoveryName({ recovery }: Start) {
  const [, plan, incident] = /^(.+)-(\d+)$/u.exec(recovery) ?? [];
  return plan === undefined ? null : { plan, incident: Number(incident) };
}

function convertEventToTimelineEntries(event: Logged, identity: Identity): readonly Entry[] {
  return extractFactsFromEvent(event).map((finding) => ({
    ...identity,
    ...finding,
    event: 'fact',
    time: event.time,
  }));
}

/** Converts the events of one script run into timeline entries: the run's start, what happened, and its end. */
function convertRunToTimelineEntries(
  start: Start,
  events: readonly Logged[],
  identity: Identity,
): readonly Entry[] {
  const { time, user } = start;
  const end = events.find((each) => each.event === 'end');
  const error = events.find((each) => each.event === 'error')?.text ?? '';
  const step = events.findLast((each) => each.event === 'step')?.title ?? '';
  const fenced = [
    ...new Set(events.flatMap((each) => (each.event === 'fenced' ? each.hosts : []))),
  ].join(' ');
  const findings = [
    { kind: 'fenced', text: fenced } as const,
    { kind: 'failure', text: end === undefined ? step : error } as const,
  ].filter(({ text }) => text !== '');
  const begun: readonly Entry[] = [
    { ...identity, event: 'start', time, user, sha256: '', arguments: start.arguments.split(' ') },
    ...findings.map((finding): Entry => ({ ...identity, ...finding, event: 'fact', time })),
    ...events.flatMap((event) => convertEventToTimelineEntries(event, identity)),
  ];
  if (end === undefined) return begun;
  const seconds = (Date.parse(end.time) - Date.parse(time)) / 1000;
  const [number = ''] = /^\d\.\w+/u.exec(step) ?? [];
  const { status, changes } = end;
  return [
    ...begun,
    {
      ...identity,
      event: 'end',
      time: end.time,
      status,
      seconds,
      changes,
      step: number,
      loss: null,
      fenced: null,
    },
  ];
}
