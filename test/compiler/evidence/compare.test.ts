// @module-tag slow
// Every comparison runs in the jq that plan ships and in this machine's jq, which must agree.

import { spawnSync } from 'node:child_process';
import { describe, expect, test } from 'vitest';
import { loadTemplates } from '../../../compiler/emit/templates.ts';
import { type Comparison, compareTriageReports } from '../../../compiler/evidence/compare.ts';
import {
  buildTriageReportSchema,
  type Evidence,
  evidenceObject,
} from '../../../compiler/evidence/schema.ts';
import { evidenceOf, snapshotOf } from './evidence.ts';

const program = loadTemplates().compare;
const now = Date.parse('2026-11-03T10:10:00Z') / 1000;

async function compare(
  all: readonly (Evidence | string)[],
  without: readonly string[] = [],
): Promise<Comparison> {
  const files = all.map((each, index) => ({
    file: `${index + 1}.json`,
    text: typeof each === 'string' ? each : JSON.stringify(each),
  }));
  const found = await compareTriageReports({ files, without, now, program });
  if (all.every((each) => typeof each !== 'string')) {
    const input = files.map(({ file, text }) => ({ file, evidence: JSON.parse(text) }));
    const options = [
      '--argjson',
      'now',
      String(now),
      '--argjson',
      'without',
      JSON.stringify(without),
    ];
    const ran = spawnSync('jq', [...options, '--arg', 'preferred', '', program], {
      input: JSON.stringify(input),
      encoding: 'utf8',
    });
    expect(ran.stderr).toBe('');
    expect(JSON.parse(ran.stdout)).toEqual(found);
  }
  return found;
}

const stale = evidenceOf('s-1', { revision: 100, lastWrite: '2026-11-03T09:00:00Z' });
const fresh = evidenceOf('s-2', {
  revision: 300,
  lastWrite: '2026-11-03T09:04:00Z',
  time: '2026-11-03T10:01:00Z',
});

describe('the host with the highest revision is recommended', () => {
  test('the only survivor is recommended even if its revision is unreadable', async () => {
    const data = { state: 'unread' } as const;
    const { host, because, problems } = await compare([evidenceOf('s-1', { data, etcd: 'mute' })]);
    expect(problems).toEqual([]);
    expect(host).toBe('s-1');
    expect(because).toMatch(/only host known to have data/u);
    const seen = { 's-2': { etcd: 'no-leader' } } as const;
    const other = await compare([evidenceOf('s-1', { data, etcd: 'mute', seen })]);
    expect(other.host).toBeNull();
  });

  test('the ranking ignores file order, and says what each other host would lose', async () => {
    for (const files of [
      [stale, fresh],
      [fresh, stale],
    ]) {
      const { host, because, ranking, problems, lines } = await compare(files);
      expect(problems).toEqual([]);
      expect(host).toBe('s-2');
      expect(because).toBe(
        'it has the highest revision of the hosts compared (s-2: 300, s-1: 100)',
      );
      expect(ranking.map(({ host: id, loss }) => `${id}: ${loss}`)).toEqual([
        's-2: no loss',
        's-1: 200 revisions behind s-2, about 4 minutes of writes',
      ]);
      expect(lines.at(-1)).toMatch(/^Recover on s-2: it has the highest revision/u);
    }
  });

  test('one report is enough, because it includes what the host saw of the others', async () => {
    const seen = {
      's-2': { etcd: 'no-leader', revision: 300, raftIndex: 350, clusterId: 'aa' },
    } as const;
    const { host, ranking, problems } = await compare([evidenceOf('s-1', { seen })]);
    expect(problems).toEqual([]);
    expect(host).toBe('s-2');
    expect(ranking[0]?.source).toBe('seen from s-1');
  });

  test('the higher raft index breaks a tie between revisions', async () => {
    const { host, ranking, notes } = await compare([
      evidenceOf('s-1', { raftIndex: 500 }),
      evidenceOf('s-2', { raftIndex: 502 }),
    ]);
    expect(host).toBe('s-2');
    expect(ranking[1]?.loss).toBe('same revision, raft index 2 lower');
    expect(notes.join()).not.toMatch(/tied/u);
  });

  test('an unknown raft index does not count as 0', async () => {
    const data = { state: 'copy', revision: 100, clusterId: 'aa' } as const;
    const { host } = await compare([evidenceOf('s-1', { data }), evidenceOf('s-2', {})]);
    expect(host).toBe('s-1');
  });

  test('a reachable host that reports having no data does not block', async () => {
    const { host } = await compare([
      evidenceOf('s-1', { seen: { 's-2': { etcd: 'closed' } } }),
      evidenceOf('s-2', { data: { state: 'absent' }, etcd: 'closed' }),
    ]);
    expect(host).toBe('s-1');
  });

  test('a tie is named', async () => {
    const { host, notes } = await compare([evidenceOf('s-2', {}), evidenceOf('s-1', {})]);
    expect(host).toBe('s-1');
    expect(notes).toContain('s-1, s-2 are tied. Any of them can be the recovery host');
  });

  test('the newest report of a host counts, and a copy counts while its data is unchanged', async () => {
    const lastWrite = '2026-11-03T09:00:00Z';
    const clusterId = 'aa';
    const copy = { state: 'copy', revision: 400, clusterId, lastWrite } as const;
    const stopped = { state: 'stopped', clusterId, lastWrite, raftIndexAtLeast: 380 } as const;
    const files = [
      evidenceOf('s-1', { data: copy, etcd: 'closed' }),
      evidenceOf('s-1', { data: stopped, etcd: 'closed', time: '2026-11-03T10:05:00Z' }),
      fresh,
    ];
    const { host, problems } = await compare(files);
    expect(problems).toEqual([]);
    expect(host).toBe('s-1');
    const written = { ...stopped, lastWrite: '2026-11-03T10:04:00Z' };
    const later = evidenceOf('s-1', {
      data: written,
      time: '2026-11-03T10:05:00Z',
      etcd: 'closed',
    });
    expect((await compare([files[0] ?? '', later, fresh])).host).toBeNull();
  });

  test.each([
    ['no time of the last write', {}, 'time span unknown'],
    [
      'written to later, as at a start',
      { lastWrite: '2026-11-03T09:30:00Z' },
      'time span unknown (its files were modified later)',
    ],
  ])('%s', async (_, more, words) => {
    const data = { state: 'copy', revision: 99, clusterId: 'aa', ...more } as const;
    const { ranking } = await compare([evidenceOf('s-1', { data, etcd: 'closed' }), fresh]);
    expect(ranking[1]?.loss).toBe(`201 revisions behind s-2, ${words}`);
  });

  test('a missing cluster identity does not count as a different cluster', async () => {
    const seen = { 's-2': { etcd: 'no-leader', revision: 300, raftIndex: 350 } } as const;
    const { host, problems, notes } = await compare([evidenceOf('s-1', { seen })]);
    expect(problems).toEqual([]);
    expect(host).toBe('s-2');
    expect(notes.join()).toMatch(/the etcd cluster ID of s-2 is unknown and was not compared/u);
  });

  test('problems on the recommended host are listed', async () => {
    const findings = [
      { level: 'problem', about: 'certificates', what: 'etcd-user.crt has expired' },
      { level: 'problem', about: 'hosts', what: 's-3 does not answer' },
      { level: 'ok', about: 'space', what: 'much is free' },
    ] as const;
    const { notes } = await compare([evidenceOf('s-1', { findings })]);
    expect(notes).toContain('on s-1: etcd-user.crt has expired');
    expect(notes.join()).not.toMatch(/s-3 does not answer|much is free/u);
  });

  test('silent hosts and old reports are listed', async () => {
    const { host, notes } = await compare([stale, fresh]);
    expect(host).toBe('s-2');
    expect(notes.join()).toMatch(/unreachable and not compared: s-3/u);
    const old = await compare([evidenceOf('s-1', { time: '2026-11-01T10:00:00Z' })]);
    expect(old.notes.join()).toMatch(/the newest triage report is 48 hours old/u);
  });
});

describe('nothing is recommended', () => {
  const stopped = { state: 'stopped', clusterId: 'aa' } as const;
  const up = { 's-3': { etcd: 'closed' } } as const;
  const cases: readonly (readonly [string, readonly (Evidence | string)[], RegExp])[] = [
    ['no file', [], /there is no triage report to compare/u],
    ['not JSON', [stale, '{"format": '], /^2\.json: not valid JSON/u],
    ['other JSON', [stale, '{"format": "plan/3"}'], /^2\.json: not the output of triage\.sh/u],
    ['a list', [stale, '[]'], /^2\.json: not the output/u],
    [
      'not as the schema says',
      [stale, JSON.stringify({ ...fresh, hosts: [] })],
      /^2\.json: hosts: /u,
    ],
    [
      'clusters of different names',
      [stale, evidenceOf('s-2', { cluster: 'other' })],
      /from different clusters \(acme, other\)/u,
    ],
    ['different CAs', [stale, evidenceOf('s-2', { ca: 'd' })], /different CAs/u],
    [
      'different etcd clusters, as after a restore',
      [stale, evidenceOf('s-2', { clusterId: 'bb', revision: 1_000_000_000 })],
      /different etcd clusters \(s-1: aa, s-2: bb\).*cannot be compared/u,
    ],
    [
      'a host has a leader',
      [stale, evidenceOf('s-2', { etcd: 'leader' })],
      /s-2 has a leader: either quorum is intact/u,
    ],
    [
      'evidence from before the loss',
      [
        evidenceOf('s-1', { etcd: 'leader', time: '2026-11-03T09:00:00Z' }),
        evidenceOf('s-2', { seen: { 's-1': { etcd: 'silent' } } }),
      ],
      /s-1 had a leader at 2026-11-03 09:00:00 UTC, but s-2 saw none later\./u,
    ],
    [
      'another day',
      [evidenceOf('s-1', { time: '2026-11-01T10:00:00Z' }), fresh],
      /the triage report from s-1 is 48 hours older than the newest/u,
    ],
    [
      'a host has advanced',
      [
        stale,
        evidenceOf('s-2', {
          time: '2026-11-03T10:05:00Z',
          seen: { 's-1': { etcd: 'no-leader', revision: 120, clusterId: 'aa' } },
        }),
      ],
      /s-1 has advanced from revision 100 to 120 since 2026-11-03 10:00:00 UTC/u,
    ],
    [
      'a host has advanced, and did not name its cluster',
      [
        stale,
        evidenceOf('s-2', {
          time: '2026-11-03T10:05:00Z',
          seen: { 's-1': { etcd: 'no-leader', revision: 120 } },
        }),
      ],
      /s-1 has advanced/u,
    ],
    [
      'its data was replaced',
      [stale, evidenceOf('s-1', { revision: 90, time: '2026-11-03T10:05:00Z' })],
      /s-1 went back from revision 100 to 90 at .* Its data was replaced/u,
    ],
    [
      'a stopped member',
      [evidenceOf('s-1', { data: stopped, etcd: 'closed' }), fresh],
      /s-1 is stopped and its revision is unknown\. Run bash triage\.sh --json --deep there/u,
    ],
    [
      'a stopped member that is ahead',
      [evidenceOf('s-1', { data: { ...stopped, raftIndexAtLeast: 9000 }, etcd: 'closed' }), fresh],
      /It is ahead of s-2, at raft index 9000/u,
    ],
    [
      'data that were not read',
      [evidenceOf('s-1', { data: { state: 'unread' } }), fresh],
      /the revision of s-1 could not be read\. .*as root/u,
    ],
    [
      'a host that is up, without evidence',
      [stale, evidenceOf('s-2', { seen: up })],
      /s-3 is up but its revision is unknown/u,
    ],
    [
      'no data anywhere',
      [evidenceOf('s-1', { data: { state: 'absent' }, etcd: 'closed' })],
      /no host has readable data.*--from FILE/u,
    ],
  ];
  test.each(cases)('%s', async (_, files, problem) => {
    const { host, because, snapshot, problems, lines } = await compare(files);
    expect(problems.filter((each) => problem.test(each))).toHaveLength(1);
    expect([host, because, snapshot]).toEqual([null, null, null]);
    expect(lines.at(-1)).toMatch(/^No recovery host is recommended/u);
  });

  test('unless the operator excludes the host', async () => {
    const files = [evidenceOf('s-1', { data: stopped, etcd: 'closed' }), fresh];
    const { host, notes } = await compare(files, ['s-1']);
    expect(host).toBe('s-2');
    expect(notes.join()).toMatch(/excluded from the comparison: s-1/u);
    const seen = await compare([stale, evidenceOf('s-2', { seen: up, revision: 300 })], ['s-3']);
    expect(seen.host).toBe('s-2');
  });

  test('a host that has a leader cannot be excluded', async () => {
    const recovered = { 's-1': { etcd: 'leader', clusterId: 'bb' } } as const;
    const { host, problems } = await compare([evidenceOf('s-2', { seen: recovered })], ['s-1']);
    expect(host).toBeNull();
    expect(problems.join()).toMatch(/^s-1 has a leader: .*bash recover\.sh --status/u);
  });

  test('nor can one whose leader appears only in its own evidence', async () => {
    const { host } = await compare([stale, evidenceOf('s-2', { etcd: 'leader' })], ['s-2']);
    expect(host).toBeNull();
  });

  test('the others are still ranked', async () => {
    const { ranking } = await compare([stale, fresh, '{']);
    expect(ranking.map(({ host }) => host)).toEqual(['s-2', 's-1']);
  });
});

describe('backups', () => {
  test('an unverified one that may be the best source is pointed out', async () => {
    const snapshots = [
      { path: '/a.tar.age', kind: 'encrypted' },
      { path: '/old.tar', revision: 5 },
    ] as const;
    const { notes } = await compare([evidenceOf('s-1', { snapshots })]);
    expect(notes.filter((note) => note.startsWith('backup'))).toEqual([
      expect.stringMatching(/a\.tar\.age on s-1 \(revision unknown\).*--identity/u),
    ]);
  });

  test('are ranked with the hosts, and lose later changes', async () => {
    const { host, snapshot, snapshots } = await compare([
      evidenceOf('s-1', { snapshots: [snapshotOf(80)] }),
    ]);
    expect([host, snapshot]).toEqual(['s-1', null]);
    expect(snapshots.map(({ loss }) => loss)).toEqual([
      '20 revisions behind s-1, about 60 minutes of writes',
    ]);
  });

  test('one that is ahead of every host is chosen with the host that has it', async () => {
    const absent = { state: 'absent' } as const;
    const { host, snapshot, because } = await compare([
      evidenceOf('s-1', { data: absent, etcd: 'closed', snapshots: [snapshotOf(80)] }),
    ]);
    expect([host, snapshot]).toEqual(['s-1', { path: '/backup/s.db', revision: 80 }]);
    expect(because).toBe('its backup has the highest revision, 80');
    const more = await compare([
      evidenceOf('s-1', { snapshots: [snapshotOf(150)] }),
      evidenceOf('s-2', { revision: 120 }),
    ]);
    expect([more.host, more.snapshot?.revision]).toEqual(['s-1', 150]);
  });

  test.each([
    ['damaged', { checksum: 'bad' } as const],
    ['not checked', { checksum: undefined }],
    ['not read', { revision: undefined }],
    ['of no known cluster', { ca: undefined }],
  ])('%s ones do not count', async (_, changed) => {
    const odd = JSON.parse(JSON.stringify({ ...snapshotOf(900), ...changed }));
    const { host, snapshot, snapshots } = await compare([evidenceOf('s-1', { snapshots: [odd] })]);
    expect([host, snapshot, snapshots]).toEqual(['s-1', null, []]);
  });
});

test('the evidence matches its schema', () => {
  expect(evidenceObject.safeParse(fresh).success).toBe(true);
  expect(evidenceObject.safeParse({ ...fresh, odd: 1 }).success).toBe(false);
  expect(buildTriageReportSchema().required).toContain('verdict');
});
