import { describe, expect, test } from 'vitest';
import { readRecord } from '../../../compiler/record/read.ts';
import { buildTimeline, formatTimeline } from '../../../compiler/record/timeline.ts';

/** A line as a script writes it. */
function line(fields: Readonly<Record<string, unknown>>): string {
  return JSON.stringify({
    time: '2026-11-27T03:12:00+0100',
    host: 'host-1',
    plan: 'acme-host-1',
    incident: 1,
    script: '01-prepare-on-host-1.sh',
    run: '1000-77',
    login: '1000',
    ...fields,
  });
}

const start = { event: 'start', sha256: 'a'.repeat(64), arguments: ['--apply'] };
const end = {
  event: 'end',
  status: 0,
  step: 'end',
  seconds: 40,
  changes: 7,
  loss: null,
  fenced: null,
};

describe('reading', () => {
  test('start and end of a run', () => {
    const read = readRecord(`${line(start)}\n${line(end)}\n`, 'r');
    expect(read.diagnostics).toEqual([]);
    expect(read.entries.map(({ event }) => event)).toEqual(['start', 'end']);
  });

  test.each([
    ['no JSON', 'hello\n'],
    ['another form', '{"event":"start"}\n'],
    ['a field too many', `${line({ ...end, more: 1 })}\n`],
    ['nothing', ''],
    ['a file that is no log, once', 'one\ntwo\nthree'],
  ])('%s is an error with its line', (_, text) => {
    const { diagnostics } = readRecord(text, 'record.jsonl');
    expect(diagnostics.map(({ code, file, line: at }) => [code, file, at])).toEqual([
      ['RCD001', 'record.jsonl', 1],
    ]);
  });

  test('a damaged line among valid ones is an error with its own line', () => {
    const { diagnostics } = readRecord(`${line(start)}\nhello\n${line(end)}\n`, 'r');
    expect(diagnostics.map(({ code, line: at }) => [code, at])).toEqual([['RCD001', 2]]);
  });

  test('a last line cut short by a power cut is a warning, and the others count', () => {
    const { entries, diagnostics } = readRecord(`${line(start)}\n${line(end).slice(0, 40)}`, 'r');
    expect(entries).toHaveLength(1);
    expect(diagnostics.map(({ code, severity, line: at }) => [code, severity, at])).toEqual([
      ['RCD002', 'warning', 2],
    ]);
  });
});

function timeline(...lines: readonly Readonly<Record<string, unknown>>[]) {
  return buildTimeline(readRecord(lines.map((each) => `${line(each)}\n`).join(''), 'r').entries);
}

test('a run starts before its preflight checks, which precede its first log line', () => {
  const { runs } = timeline(
    { ...start, time: '2026-11-27T17:52:05+0000' },
    { ...end, time: '2026-11-27T17:52:19+0000', seconds: 33 },
    { ...start, time: '2026-11-27T17:53:00+0000', run: '2000-78' },
  );
  expect(runs.map(({ began }) => began)).toEqual(['2026-11-27T17:51:46Z', '2026-11-27T17:53:00Z']);
});

describe('the timeline', () => {
  test('is chronological, whatever the time zone of each host', () => {
    const { runs } = timeline(
      { ...start, host: 'host-2', time: '2026-11-27T02:30:00+0000', script: 'second.sh' },
      { ...start, time: '2026-11-27T03:12:00+0100', script: 'first.sh' },
    );
    expect(runs.map(({ script, began }) => `${began} ${script}`)).toEqual([
      '2026-11-27T02:12:00Z first.sh',
      '2026-11-27T02:30:00Z second.sh',
    ]);
  });

  test('a run never takes the exit status of another run, host or script', () => {
    const { runs } = timeline(
      start,
      { ...end, run: '1000-78', status: 75 },
      { ...end, host: 'host-2', status: 78 },
      { ...end, script: 'other.sh', status: 1 },
    );
    expect(runs.map(({ status, ended }) => [status, ended])).toEqual([[null, null]]);
  });

  test('the same line in two files counts once', () => {
    expect(timeline(start, end, start, end).runs).toHaveLength(1);
  });

  test('loss and confirmations appear once, where they were recorded first', () => {
    const { losses, confirmations } = timeline(
      { ...end, loss: 'the last 3 entries', fenced: 'host-2 host-3' },
      { ...end, run: '9-9', time: '2026-11-27T03:20:00+0100', loss: 'the last 3 entries' },
    );
    expect(losses).toEqual([
      { time: '2026-11-27T02:12:00Z', host: 'host-1', login: '1000', text: 'the last 3 entries' },
    ]);
    expect(confirmations.map(({ text }) => text)).toEqual(['host-2 host-3']);
  });

  test('in Markdown, results are spelled out and text is escaped', () => {
    const text = formatTimeline(
      timeline(
        start,
        end,
        { ...start, run: '2-2', script: '02-restore-on-host-1.sh', arguments: ['--also', 'a|`b'] },
        { ...start, run: '3-3', host: 'host-2', login: '4294967295' },
        { ...end, run: '3-3', host: 'host-2', status: 78, step: '6.1a', login: '4294967295' },
      ),
    );
    expect(text).toContain('- Plan acme-host-1, incident 1\n');
    expect(text).toContain('3 runs in 2 sessions');
    expect(text).toContain('| done | 40 | 7 | --apply |');
    expect(text).toContain('| interrupted | - | - | --also a\\|\\`b |');
    expect(text).toContain('| refused (exit status 78 in step 6.1a) | 40 | 7 | --apply |');
  });
});

test('a host log gives each run its options, changes and exit status, which an interrupted run lacks', () => {
  const log = [
    '2026-12-23 16:24:39+0000  01-prepare-on-host-1.sh  All checks passed: --apply --fenced host-2',
    '2026-12-23 16:24:40+0000  01-prepare-on-host-1.sh  == 1.3 Stop host-1',
    '2026-12-23 16:24:40+0000  01-prepare-on-host-1.sh  run: mkdir -p -- plan-recovery/acme-host-1-0123456789ab-2 ',
    '2026-12-23 16:24:45+0000  01-prepare-on-host-1.sh  exit status 1',
    '2026-12-23 16:25:00+0000  01-prepare-on-host-1.sh  All checks passed: --apply',
  ].join('\n');
  const { entries, diagnostics } = readRecord(`${log}\n`, 'log');
  expect(diagnostics).toEqual([]);
  const { runs, confirmations } = buildTimeline(entries);
  expect(runs).toMatchObject([
    { host: 'host-1', incident: 2, status: 1, step: '1.3', changes: 1, seconds: 6 },
    { began: '2026-12-23T16:25:00Z', status: null, arguments: ['--apply'] },
  ]);
  expect(confirmations).toMatchObject([{ text: 'host-2' }]);
});

test('a log with two incidents, an overlapping backup and an interactive confirmation', () => {
  const directory = 'plan-recovery/acme-a-0123456789ab';
  const log = [
    ['snapshot', 'All checks passed: --apply'],
    ['01-prepare', 'All checks passed: --apply'],
    ['snapshot', 'exit status 69'],
    ['01-prepare', `run: mkdir -p -- ${directory}-1`],
    ['01-prepare', 'exit status 69'],
    ['01-prepare', 'All checks passed: --apply'],
    ['01-prepare', 'Confirmed: --fenced b,c'],
    ['01-prepare', '== 1.1, 1.2 Save a snapshot'],
    ['01-prepare', `run: touch -- ${directory}-1/superseded`],
    ['01-prepare', `run: mkdir -p -- ${directory}-2`],
    ['01-prepare', 'Data loss: any change after revision 7'],
    ['01-prepare', 'exit status 0'],
  ].map(
    ([script, message], index) =>
      `2026-01-01 05:30:${10 + index}+0530  ${script}-on-a.sh  ${message}\n`,
  );
  const result = buildTimeline(readRecord(log.join(''), 'log').entries);
  expect(result).toMatchObject({
    runs: [{ seconds: 2 }, { incident: 1, seconds: 3 }, { incident: 2, step: '1.1', changes: 2 }],
    losses: [{ text: 'any change after revision 7' }],
    confirmations: [{ text: 'b c' }],
  });
  expect(formatTimeline(result)).toContain('- From 2026-01-01T00:00:11Z');
  expect(formatTimeline(result)).toContain('- 2 runs in 1 session\n');
  expect(formatTimeline(result)).toContain('| a tool is missing (exit status 69) |');
});

test.each([
  ['east-on-prem', ['02-restore-on-east-on-prem.sh', '01-remove-west-on-prem-on-east-on-prem.sh']],
  ['east', ['re-add-west-on-prem-on-east.sh']],
])('the scripts of a log ran on %s: %j', (host, scripts) => {
  const log = scripts.map(
    (script) => `2026-01-01 05:30:00+0000  ${script}  All checks passed: --apply\n`,
  );
  expect(readRecord(log.join(''), 'log').entries).toMatchObject(scripts.map(() => ({ host })));
});
