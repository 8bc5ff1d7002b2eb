import { expect, test } from 'vitest';
import { readRecord } from '../../../compiler/record/read.ts';
import { buildTimeline, formatTimeline } from '../../../compiler/record/timeline.ts';

/** The lines of a run on host a. Without a status, it was cut off. */
function run(name: string, status: number | null, messages: readonly string[], options = '') {
  const all = [
    `All checks passed: --apply${options}`,
    ...messages,
    ...(status === null ? [] : [`exit status ${status}`]),
  ];
  return all.map((message) => `${name}-on-a.sh  ${message}`);
}

/** Each line takes a second. */
function stamp(...runs: readonly (readonly string[])[]): string {
  const format = (second: number) => new Date(second * 1000).toISOString().slice(11, 19);
  return runs
    .flat()
    .map((line, index) => `2027-01-01 ${format(index)}+0000  ${line}\n`)
    .join('');
}

const read = (...logs: readonly string[]) =>
  buildTimeline(logs.flatMap((log) => readRecord(log, 'log').entries));
const listEvents = (...runs: readonly (readonly string[])[]) =>
  read(stamp(...runs)).summaries[0]?.events.map(({ text }) => text);
const prepare = (incident: number, ...messages: readonly string[]) =>
  run('01-prepare', 0, [`run: mkdir plan-recovery/acme-a-0123456789ab-${incident}`, ...messages]);
const removal = '== 5.2 Remove b, c from database app, dropping n2, n3';
const table = (status: string, ...work: readonly string[]) => [
  'DATABASE  STATUS   PRIMARIES  LEFT TO DO',
  ...work.map(
    (text, index) => (index === 0 ? `app       ${status.padEnd(9)}2/2` : '').padEnd(30) + text,
  ),
  'Database app: a remark',
];

test('the summary tells a recovery in order, even if a log is given twice', () => {
  const log = stamp(
    prepare(1, 'Decisions: b=replace c=retire'),
    run('04-start', 0, ['== 4.1, 4.2 Start it, and wait for the API at URL', '== 4.3, 4.4 Verify']),
    run('promote', 0, ['Promoting i1 on d: timeline 1', 'i1 is now the primary of app:n1']),
    run('01-remove-b', 1, [
      removal,
      'Dropped: the instance of app:n1 on b; app:n2 on b; app:n3 on c',
      'ERROR: no route',
    ]),
    run(
      'repair',
      0,
      [
        'Repaired the rows of database app on n1 (2 inserts)',
        'Repaired tables of database app: public.t on n1',
      ],
      ' --approve=f00',
    ),
    run('08-verify', 0, [
      '3 of 3 servers are voting members; the cluster tolerates the loss of 1',
      ...table('AT RISK', 'this', 'that'),
    ]),
  );
  const timeline = read(log, log);
  expect(timeline.summaries[0]?.events.map(({ text }) => text)).toEqual([
    'The operator decided to replace b, retire c',
    'Quorum and the API were back, 6 s after phase 1 began',
    'Promoted i1 on d to primary of app:n1',
    'Dropped node app:n2, with any rows that only it had',
    'Dropped node app:n3, with any rows that only it had',
    'The operator decided to approve the repair plan f00',
    'Repaired the rows of database app on n1 (2 inserts). Tables: public.t on n1',
  ]);
  const text = formatTimeline(timeline);
  expect(text).toMatch(/Verdict:\*\* The cluster passed.*3 of 3 servers/u);
  expect(text).toContain(': AT RISK. Left to do: this; that\n');
  expect(text).toContain('01-remove-b-on-a.sh failed: no route');
  expect(text).toMatch(/## Reported data loss\n\n.*app:n2.*\n.*app:n3/u);
});

test.each([
  ['finished', [run('01-remove-b', 0, [removal])], ['Dropped', 'Dropped']],
  ['was cut off', [run('01-remove-b', null, [removal])], ['Possibly', 'Possibly']],
  [
    'was resumed',
    [run('01-remove-b', null, [removal]), run('01-remove-b', 0, [])],
    ['Dropped', 'Dropped'],
  ],
  [
    'was narrowed',
    [
      run('01-remove-b', 75, [removal]),
      run('01-remove-b', 0, ['== 5.2 Remove b from database app, dropping n2']),
    ],
    ['Possibly', 'Dropped'],
  ],
  ['rebuilt a node', [run('re-add-b', 0, ['== 5.2 Drop n2 of database app'])], ['Dropped']],
  [
    'deleted a database',
    [run('01-remove-b', 0, ['== 5.2 Delete database app, which has no node left'])],
    ['Dropped'],
  ],
  ['kept every node', [run('01-remove-b', 0, ['== 5.2 Remove b from database app'])], []],
])('an older log, whose removal %s', (_, runs, expected) => {
  expect(listEvents(...runs)?.map((text) => text.split(' ')[0])).toEqual(expected);
});

test('an older log gives the decisions from the options, and the tables from the plan', () => {
  const plan = [
    'Repair plan for database app:',
    '  NODE  TABLE         INSERTS  UPDATES  DELETES  EVIDENCE',
    '  n1    public."a b"  2        0        0        missed',
  ];
  expect(
    listEvents(
      run(
        'repair',
        0,
        [...plan, 'Repaired the rows of database app on n1 (2 inserts)'],
        ' --also b,c,',
      ),
    ),
  ).toEqual([
    'The operator decided to remove b, c',
    'Repaired the rows of database app on n1 (2 inserts). Tables in its plan: public."a b" on n1',
  ]);
});

test('a decision that recover.sh withdraws is news, but not one that ends with its removal', () => {
  expect(
    listEvents(prepare(1, 'Decisions: b=replace c=replace'), run('01-remove-b', 0, []), [
      'recover.sh  Decisions: c=replace',
      'recover.sh  Decisions: none',
    ]),
  ).toEqual([
    'The operator decided to replace b, replace c',
    'The operator decided to keep c after all',
  ]);
});

test.each(['\0\0\0', '2027-01-01 00:0'])(
  'a power cut that leaves %j loses neither the loss nor the next run',
  (rest) => {
    const cut = stamp(run('01-prepare', null, ['== 1.3 Stop', 'Data loss: a day'], ' --fenced b'));
    const { runs, losses, confirmations } = read(cut + rest + stamp(run('01-prepare', 0, [])));
    expect(runs.map(({ failure }) => failure)).toEqual([
      expect.stringContaining('in the step "1.3 Stop"'),
      null,
    ]);
    expect([...confirmations, ...losses].map(({ text }) => text)).toEqual(['b', 'a day']);
  },
);

test('each recovery has its own verdict, and a failed or missing verification is no pass', () => {
  const failed = run('08-verify', 75, [...table('BROKEN', 'fix it'), 'ERROR: app is not healthy']);
  const { summaries } = read(
    stamp(prepare(1), run('08-verify', 0, table('ok', 'nothing')), failed, prepare(2)),
  );
  expect(summaries.map(({ verdict }) => verdict)).toMatchObject([
    {
      isVerified: false,
      text: expect.stringMatching(/did NOT pass.*app is not healthy/u),
      databases: [{ status: 'BROKEN' }],
    },
    { isVerified: false, text: expect.stringContaining('no verification'), databases: [] },
  ]);
});
