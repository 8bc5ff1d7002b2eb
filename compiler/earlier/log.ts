// Parses a log that plan 0.7.0 or earlier wrote, and extracts each script run. Such a log has no JSON events, only
// lines of the form `TIME  SCRIPT  MESSAGE`.

import type { Entry } from '../record/entry.ts';
import { extractFactsFromMessages, extractMessageFacts, type Message } from './messages.ts';
import { parseOldScriptNamesInLog } from './names.ts';

const logLine =
  /^(\d{4}-\d\d-\d\d) (\d\d:\d\d:\d\d[+-]\d{4}) {2}(\S+-on-\S+\.sh|recover\.sh) {2}(.*)$/gmu;

interface LoggedRun {
  readonly script: string;
  readonly host: string;
  readonly time: string;
  readonly arguments: string;
  readonly messages: Message[];
  end?: { readonly time: string; readonly status: number };
}

export function parseLegacyLog(text: string): readonly Entry[] {
  // One log can span several recoveries. If a script run does not name its recovery, assume that it belongs to the same
  // recovery as the previous run.
  let recovery = findRecoveryName(text) ?? { plan: '', incident: 1 };
  const { runs, outside } = splitIntoScriptRuns(text);
  const entries = runs.flatMap((run, index) => {
    const texts = run.messages.map((message) => message.text);
    recovery =
      findRecoveryName(texts.filter((message) => !message.endsWith('/superseded')).join('\n')) ??
      recovery;
    return convertRunToTimelineEntries(run, { ...recovery, run: `${run.time} ${index}` });
  });
  const common = {
    ...recovery,
    host: runs[0]?.host ?? '',
    script: 'recover.sh',
    run: '',
    login: '',
  };
  const decisions = outside.flatMap(({ time, text: message }) =>
    extractMessageFacts(message).map(
      (finding): Entry => ({ ...common, ...finding, event: 'fact', time }),
    ),
  );
  return [...entries, ...decisions];
}

/** Converts the messages of one script run into timeline entries: the run's start, what happened, and its end. */
function convertRunToTimelineEntries(
  { script, host, time, messages, end, ...run }: LoggedRun,
  identity: Pick<Entry, 'plan' | 'incident' | 'run'>,
): readonly Entry[] {
  const collect = (pattern: RegExp) =>
    messages.flatMap(({ text }) => pattern.exec(text)?.[1] ?? []);
  const common = { ...identity, script, host, login: '' };
  const fencedLists = [run.arguments, ...collect(/^Confirmed: (.*)/u)]
    .join(' ')
    .matchAll(/--fenced[ =](\S+)/gu);
  const fenced = [...new Set([...fencedLists].flatMap(([, hosts = '']) => hosts.split(',')))].join(
    ' ',
  );
  // Scripts of the old format plan/4 reported a loss as "Left out".
  const loss = collect(/^(?:Data loss|At risk|Left out): (.*)/u).join('; ');
  const failure =
    end === undefined
      ? collect(/^== (.*)/u).at(-1)
      : [...new Set(collect(/^ERROR: (.*)/u))].join('; ');
  const last = messages.at(-1)?.time ?? time;
  const findings = [
    { kind: 'fenced', time, text: fenced } as const,
    { kind: 'failure', time, text: failure ?? '' } as const,
    // Data loss is normally reported in a run's end entry. An interrupted run has no such entry, so its loss gets an
    // entry of its own.
    { kind: 'loss', time: last, text: end === undefined ? loss : '' } as const,
  ].filter(({ text }) => text !== '');
  const begun: readonly Entry[] = [
    { ...common, event: 'start', time, sha256: '', arguments: run.arguments.split(' ') },
    ...[...findings, ...extractFactsFromMessages(messages)].map(
      (finding): Entry => ({ ...common, ...finding, event: 'fact' }),
    ),
  ];
  if (end === undefined) return begun;
  return [
    ...begun,
    {
      ...common,
      ...end,
      event: 'end',
      seconds: (Date.parse(end.time) - Date.parse(time)) / 1000,
      changes: collect(/^run: (.*)/u).length,
      step: collect(/^== (\d\.\w+)/u).at(-1) ?? '',
      loss,
      fenced,
    },
  ];
}

/**
 * Splits the log into script runs. Each line is matched to its run by the script's name, because a backup can run at
 * the same time as another script.
 */
function splitIntoScriptRuns(text: string) {
  const runs: LoggedRun[] = [];
  /** The messages that recover.sh has logged itself, as opposed to those of the scripts that it has run. */
  const outside: Message[] = [];
  const open = new Map<string, LoggedRun>();
  const lines = [...text.matchAll(logLine)];
  const earlier = parseOldScriptNamesInLog([
    ...new Set(lines.map(([, , , script = '']) => script)),
  ]);
  for (const [, day, clock, script = '', message = ''] of lines) {
    const time = `${day}T${clock}`;
    if (Number.isNaN(Date.parse(time))) continue;
    if (script === 'recover.sh') {
      outside.push({ time, text: message });
      continue;
    }
    const host = earlier.get(script)?.host ?? '';
    const args = /^All checks passed: (.*)/u.exec(message)?.[1];
    const run: LoggedRun | undefined =
      args === undefined ? open.get(script) : { script, host, time, arguments: args, messages: [] };
    if (run === undefined) continue;
    if (args !== undefined) {
      runs.push(run);
      open.set(script, run);
    }
    run.messages.push({ time, text: message });
    const status = /^exit status (\d+)$/u.exec(message)?.[1];
    if (status !== undefined) {
      run.end = { time, status: Number(status) };
      open.delete(script);
    }
  }
  return { runs, outside };
}

/** Identifies a recovery by the first mention of its directory, plan-recovery/PLAN-N. N is the incident's number. */
function findRecoveryName(text: string) {
  const [, plan, incident] = /plan-recovery\/([a-z0-9-]+-[0-9a-f]{12})-(\d+)\b/u.exec(text) ?? [];
  return plan === undefined ? null : { plan, incident: Number(incident) };
}
