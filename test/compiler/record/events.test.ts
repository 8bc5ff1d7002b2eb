import { expect, test } from 'vitest';
import { readRecord } from '../../../compiler/record/read.ts';
import { buildTimeline, formatTimeline } from '../../../compiler/record/timeline.ts';

type Fields = Readonly<Record<string, unknown>>;

const line = (name: string, event: string, fields: Fields = {}) =>
  `${name}:  ${JSON.stringify({ event, ...fields })}`;

/** The lines of a run on host a. Without a status, it was cut off. */
function run(
  job: string,
  status: number | null,
  ...events: readonly (readonly [string, Fields?])[]
) {
  const name = `${job}@a`;
  return [
    line(name, 'start', {
      recovery: 'acme-a-0123456789ab-2',
      arguments: '--apply',
      user: 'kim',
      login: '1000',
    }),
    ...events.map(([event, fields]) => line(name, event, fields)),
    ...(status ? [line(name, 'error', { text: 'no route' })] : []),
    ...(status === null ? [] : [line(name, 'end', { status: `${status}`, changes: '3' })]),
  ];
}

/** Each line takes a second. */
const stamp = (...runs: readonly (readonly string[])[]) =>
  runs
    .flat()
    .map((text, index) => `2027-01-01 00:00:${String(index).padStart(2, '0')}+0000  ${text}\n`)
    .join('');
const read = (log: string) => buildTimeline(readRecord(log, 'log').entries);
const listEvents = (...runs: readonly (readonly string[])[]) =>
  read(stamp(...runs)).summaries[0]?.events.map(({ text }) => text);

const node = { node: 'app:n1', instance: 'i1' };
const promoting = ['promoting', { ...node, host: 'a', without: 'i2' }] as const;
const dropping = ['dropping', { database: 'app', nodes: 'n2' }] as const;
const repairing = ['repairing', { database: 'app' }] as const;

test('each decision names its user, including the one to rule out a partition', () => {
  const [start = '', ...rest] = run('prepare', 0, ['fenced', { hosts: 'b' }]);
  const decision = line('recover@a', 'decisions', { hosts: 'b=replace', user: 'lee' });
  const log = stamp([start.replace('--apply', '--no-partition --apply'), ...rest], [decision]);
  expect(read(log).summaries[0]?.events.map(({ user, text }) => `${user}: ${text}`)).toEqual([
    'kim: The operator confirmed as fenced: b',
    'kim: The operator decided to rule out a network partition',
    'lee: The operator decided to replace b',
  ]);
});

test('events say who ran a script, what was confirmed, and what was done', () => {
  const timeline = read(
    stamp(
      run(
        'prepare',
        0,
        ['fenced', { hosts: 'b,c' }],
        ['confirmed', { subject: 'b', outcome: 'stays off' }],
        ['decisions', { hosts: 'b=replace' }],
      ),
      run('start', 0, ['api'], promoting, ['promoted', node], ['promoted', node]),
      [line('recover@a', 'split-brain', { hosts: 'c' })],
      run(
        'remove:b',
        1,
        ['step', { title: '5.2 Remove b' }],
        ['split-brain', { hosts: 'c' }],
        dropping,
        ['dropped', dropping[1]],
      ),
      run('repair', 0, repairing, [
        'repaired',
        { database: 'app', nodes: 'n1', tables: 't on n1' },
      ]),
      run('verify', 0, [
        'database',
        { database: 'app', status: 'AT RISK', work: ['this', 'that'] },
      ]),
    ),
  );
  expect(timeline.summaries).toMatchObject([{ plan: 'acme-a-0123456789ab', incident: 2 }]);
  expect(timeline.summaries[0]?.events.map(({ text }) => text)).toEqual([
    'The operator confirmed as fenced: b, c',
    'The operator decided to replace b',
    'Quorum and the API were back, 6 s after phase 1 began',
    'Promoted i1 on a to primary of app:n1, without any commit that only i2 had',
    'Split brain: the old cluster was running on c',
    'Dropped node app:n2, with any rows that only it had',
    'Repaired the rows of database app on n1. Tables: t on n1',
  ]);
  const text = formatTimeline(timeline);
  expect(text).toContain(
    '| a | kim | remove:b@a | failed (exit status 1 in step 5.2) | 6 | 3 | --apply |',
  );
  expect(text).toContain('remove:b@a failed: no route');
  expect(text).toContain('(login UID 1000): b stays off');
  expect(text).toContain('any commit to app:n1 that only i2 has');
  expect(text).toContain(': AT RISK. Left to do: this; that\n');
});

const seen = (state: string, age = '0') => [
  line('recover@a', 'node', { node: 'app:n2', state, age }),
];

test('each node has its outages, what it went on without, who did that, and what is open', () => {
  const [kept, other] = ['app-n2-aaa', 'app-n2-bbb'];
  const timeline = read(
    stamp(
      run('rewrite', 0, ['node', { node: 'app:n2', state: 'held' }]),
      [line('recover@a', 'node', { node: 'app:n1', state: 'writable' }), ...seen('read-only')],
      run(
        'promote',
        0,
        ['promoting', { node: 'app:n2', instance: kept, host: 'a', without: other }],
        ['promoted', { node: 'app:n2', instance: kept }],
        ['node', { node: 'app:n2', state: 'writable' }],
        ['own-commits', { instance: other, commits: '3' }],
        ['own-commits', { instance: other, commits: '3' }],
        ['set-aside', { instance: other, path: '/data/aside' }],
      ),
      run('verify', 0, [
        'database',
        { database: 'app', status: 'REPAIR', work: ['accepted: this', 'that'] },
      ]),
      seen('down', '2'),
    ),
  );
  expect(timeline.losses.map(({ text }) => text)).toContain(`3 commits that only ${other} had`);
  expect(
    /### Database nodes\n\n(.*?)\n\n/su.exec(formatTimeline(timeline))?.[1],
  ).toMatchInlineSnapshot(`
    "- app:n1
      - Accepted writes whenever the scripts looked
      - Still open in app: that
    - app:n2
      - Accepted no writes at 2027-01-01T00:00:01Z (held), and accepted them again at 2027-01-01T00:00:08Z
      - Accepted no writes at 2027-01-01T00:00:14Z (down), and was not seen to accept them again
      - 2027-01-01T00:00:07Z on a, by kim: Promoted app-n2-aaa on a to primary of app:n2, without any commit that only app-n2-bbb had
      - 2027-01-01T00:00:09Z on a, by kim: The node has gone on without 3 commits that only app-n2-bbb had
      - 2027-01-01T00:00:11Z on a, by kim: Set the data of app-n2-bbb aside, in /data/aside
      - Still open in app: that"
  `);
});

test.each([
  [
    'reattached',
    [run('remove:b', 0).map((text) => text.replace('--apply', '--reattach b'))],
    'Possibly dropped',
  ],
  ['seen to accept writes', [seen('down'), run('reattach', 0), seen('writable')], undefined],
  ['seen to be gone', [seen('dropped'), run('re-add', 0), seen('writable')], 'Dropped node'],
  ['removed by a second run', [run('remove:b', 0)], 'Dropped node'],
])('a node whose removal was interrupted, and that was then %s', (_, later, expected) => {
  const events = listEvents(run('remove:b', null, dropping), ...later);
  const drop = events?.find((text) => /dropped/iu.test(text));
  expect(drop?.slice(0, expected?.length)).toBe(expected);
});

test('a removal after the end of a recovery has a summary of its own', () => {
  const later = run('remove:b', 0).map((text) => text.replace('ab-2', 'ab-3'));
  const { summaries } = read(stamp(run('prepare', 0), run('remove:c', 0), run('verify', 0), later));
  expect(summaries.map(({ incident }) => incident)).toEqual([2, 3]);
});

test.each([
  ['start', promoting, 'Possibly promoted', 'no promotion'],
  ['remove:b', dropping, 'Possibly dropped', 'no dropped node'],
  ['remove:b', ['deleting', { database: 'app' }], 'Possibly dropped', 'no dropped node'],
  ['repair', repairing, 'Possibly changed', 'no repaired table'],
] as const)('a power cut in %s after %j does not hide the change', (job, event, said, denied) => {
  const text = formatTimeline(read(stamp(run(job, null, event))));
  expect(text).toContain(said);
  expect(text).not.toContain(denied);
});

test.each([
  [run('verify', null, ['verified']), true],
  [run('verify', null), false],
  [run('verify', 1, ['verified']), false],
  [run('verify', 3, ['verified']), true],
])(
  'a power cut after the checks have passed does not change the verdict (%#)',
  (lines, isVerified) => {
    expect(read(stamp(lines)).summaries[0]?.verdict.isVerified).toBe(isVerified);
  },
);

test('a passed verification that was cut off has the time of its result, and the runs after it', () => {
  const [start = '', verified = ''] = run('verify', null, ['verified']);
  const log = stamp([start], run('promote', 0), [verified], run('undo', 1));
  expect(read(log).summaries[0]?.verdict.text).toBe(
    'The cluster passed its last verification, at 2027-01-01T00:00:03Z on a. 1 run followed it, of which 1 did not succeed.',
  );
});

test('no message counts, whatever it says', () => {
  const [start = '', end = ''] = run('start', 0);
  const messages = [
    'i1 is now the primary of app:n1',
    'Dropped: database app',
    'exit status 1',
    JSON.stringify({ event: 'promoted', ...node }),
  ];
  const timeline = read(stamp([start, ...messages.map((text) => `start@a  ${text}`), end]));
  expect(timeline.summaries[0]?.events.map(({ kind }) => kind)).toEqual(['quorum']);
  expect(timeline.runs).toMatchObject([{ status: 0 }]);
});

test.each(['\0\0\0', '2027-01-01 00:00:09+0000  prepare@a:  {"event":"en'])(
  'a power cut that leaves %j loses neither the loss nor the next run',
  (rest) => {
    const cut = stamp(
      run('prepare', null, ['step', { title: '1.3 Stop' }], ['loss', { text: 'a day' }]),
    );
    const { runs, losses } = read(cut + rest + stamp(run('prepare', 0)));
    expect(runs.map(({ failure }) => failure)).toEqual([
      expect.stringContaining('in the step "1.3 Stop"'),
      null,
    ]);
    expect(losses.map(({ text }) => text)).toEqual(['a day']);
  },
);

test('one log can have an earlier release, events, and an event of a later release', () => {
  const earlier = [
    'All checks passed: --apply --fenced b',
    'run: mkdir plan-recovery/acme-a-0123456789ab-2',
    'exit status 0',
  ];
  expect(
    listEvents(
      earlier.map((text) => `01-prepare-on-a.sh  ${text}`),
      run('start', 0, ['unheard-of'], ['api']),
    ),
  ).toEqual([
    'The operator confirmed as fenced: b',
    'Quorum and the API were back, 5 s after phase 1 began',
  ]);
});

test('the record names the restore plan that was applied, so that it can be matched with an approval', () => {
  const plan = ['plan', { checksum: '5eed', rule: 'hold-all', steps: 'swap-data' }] as const;
  const timeline = read(stamp(run('prepare', null, plan), run('prepare', 0, plan)));
  expect(timeline.restorePlans).toMatchObject([{ host: 'a', text: '5eed' }]);
  expect(formatTimeline(timeline)).toMatch(/Restore plans that were applied[^#]*5eed/u);
});
