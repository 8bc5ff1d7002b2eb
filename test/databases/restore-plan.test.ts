// The facts of an incident, and the restore plan that follows from them.

import { execFileSync } from 'node:child_process';
import { expect, test } from 'vitest';
import { type RestorePlan, restorePlanSchema } from '../../compiler/plan/restore-plan.ts';

type Facts = RestorePlan['facts'];
type Server = Facts['servers'][number];

const digest = '0'.repeat(64);
const absent = (id: string, more: Partial<Server> = {}): Server => ({
  id,
  state: 'unreachable',
  revision: null,
  voters: [],
  reportsNoLeader: false,
  marks: [],
  ...more,
});
const running = (id: string, more: Partial<Server> = {}) =>
  absent(id, {
    state: 'running',
    revision: 40,
    voters: ['a', 'b', 'c'],
    reportsNoLeader: true,
    ...more,
  });
const withOwn = (own: Server) => ({ servers: [own, absent('b'), absent('c')] });
const withNode = (primary: string, replica: string) => ({
  databases: {
    writtenAt: 940,
    nodes: [
      {
        scope: 'app:n1',
        leader: 'one',
        isPaused: false,
        instances: [
          { id: 'one', host: primary },
          { id: 'two', host: replica },
        ],
      },
    ],
  },
});

/** Server a has survived a power failure of b and c. A node has its primary on b, and its replica on a. */
const usual: Facts = {
  host: 'a',
  bundle: 'acme-a-1',
  recovery: 'acme-a-1-1',
  progress: { state: 'none', latestRecovery: null },
  boot: 'boot',
  uptime: 500,
  time: 1000,
  addresses: '',
  options: { '--no-partition': 'yes' },
  decisions: {},
  destroyedHosts: [],
  tokenWindow: 'if-needed',
  ...withOwn(running('a')),
  clients: [],
  source: 'local',
  data: { digest: null, fileRevision: null, isNewMachine: false },
  backup: null,
  backups: [],
  leaderSeenAt: null,
  earlier: null,
  ...withNode('b', 'a'),
  orchestrator: { action: 'force', dockerRoot: '/var/lib/docker', forceNewClusterOptions: [] },
};

const backup = {
  file: '/b.tar',
  digest,
  revision: 50,
  created: 400,
  member: null,
  voters: ['a', 'z'],
  hasCredentials: true,
};
const stoppedAt = (fileRevision: number) => ({
  ...withOwn(absent('a')),
  data: { digest, fileRevision, isNewMachine: false },
});

function derivePlan(changes: Partial<Facts>, orchestrator = 'swarm'): RestorePlan {
  const folders = ['21-check', `21-check/${orchestrator}`, '01-base'].flatMap((name) => [
    '-L',
    `templates/functions/${name}`,
  ]);
  const input = JSON.stringify({ ...usual, ...changes });
  const output = execFileSync(
    'jq',
    [...folders, '-f', 'templates/functions/21-check/plan-restore.jq'],
    { input },
  );
  return restorePlanSchema.parse({ ...JSON.parse(output.toString()), checksum: digest });
}

const earlier = {
  promotion: derivePlan({}).promotion,
  wasHoldRequested: false,
  invalidatesTokens: false,
  restored: null,
};
const begun = { state: 'begun', latestRecovery: 'acme-a-1-1' };

test('the usual recovery restores its own data, and promotes a replica that has caught up', () => {
  const { source, promotion, fence, steps, effects, irreversible } = derivePlan({});
  expect({ source, fence, irreversible: irreversible.map(({ kind }) => kind) }).toEqual({
    source: 'own',
    fence: ['b', 'c'],
    irreversible: ['restarts-containers', 'accepts-writes', 'promotes'],
  });
  expect(promotion).toEqual({
    rule: 'keep-primaries',
    reason: null,
    currentRevision: 40,
    runningHosts: ['a'],
    lostHosts: ['b', 'c'],
    mayFailOver: true,
  });
  expect(steps.join(' ')).toBe(
    'save-snapshot stage-data force-new-cluster stop-service swap-data hold-promotions start-service',
  );
  expect(effects.map(({ subject, kind }) => `${subject} ${kind}`)).toEqual([
    'etcd from-own-data',
    'b stays-off',
    'c stays-off',
    'etcd data-age',
    'app:n1 is-promoted-if-caught-up',
    'Swarm is-forced',
    'Swarm restarts-workers',
  ]);
});

test.each<[string, Partial<Facts>, string | null]>([
  ['nobody has ruled out a partition', { options: {} }, 'partition'],
  [
    'the absent servers were no majority',
    { options: {}, servers: [running('a', { voters: ['a', 'b'] }), absent('b')] },
    null,
  ],
  [
    'the health request has timed out',
    withOwn(running('a', { reportsNoLeader: false })),
    'restarted',
  ],
  ['the revision could not be read', withOwn(running('a', { revision: null })), 'unread'],
  ['etcd is stopped', stoppedAt(40), 'restarted'],
  ['this host has moved', withOwn(running('a', { marks: ['moved'] })), 'restarted'],
  ['an earlier attempt has stopped etcd', { ...stoppedAt(40), earlier }, null],
  ['the revision has grown since that attempt', { ...stoppedAt(41), earlier }, 'restarted'],
  [
    'only that attempt had the partition ruled out',
    { ...stoppedAt(40), earlier, options: {} },
    'partition',
  ],
  ['a leader was seen at this revision', { leaderSeenAt: 40 }, 'leader-seen'],
  ['a leader was seen at an earlier revision', { leaderSeenAt: 39 }, null],
  [
    'the operator asks to hold',
    { options: { '--no-partition': 'yes', '--hold-promotions': 'yes' } },
    'requested',
  ],
  [
    'the operator has asked that earlier',
    { earlier: { ...earlier, wasHoldRequested: true }, progress: begun },
    'requested',
  ],
  ['a backup is restored', { source: 'backup', backup }, 'backup'],
  ["the inventory's snapshot is newer", { backup }, 'backup'],
  [
    "the inventory's snapshot is older",
    { backup: { ...backup, revision: 40, hasCredentials: false } },
    null,
  ],
])('the reason to hold if %s', (_, changes, reason) => {
  expect(derivePlan(changes).promotion).toMatchObject({
    reason,
    rule: reason === null ? 'keep-primaries' : 'hold-all',
  });
});

const twoServers = { servers: [running('a', { voters: ['a', 'b'] }), absent('b')] };
const onClient = (state: Facts['clients'][number]['state']) => ({
  ...withNode('x', 'a'),
  clients: [{ id: 'x', state }],
});

test.each<[string, Partial<Facts>, string]>([
  ['its primary has survived', withNode('a', 'b'), 'keeps-primary'],
  ['a partition is possible', { ...withNode('a', 'b'), options: {} }, 'is-held'],
  ['the absent servers were no majority', { ...twoServers, options: {} }, 'is-held'],
  ['the operator also rules out a partition', twoServers, 'is-promoted-if-caught-up'],
  [
    'they were no majority, and its primary is on a client host that is off',
    { ...twoServers, ...onClient('silent'), options: {} },
    'is-held',
  ],
  ['its primary is given up', { options: {}, decisions: { b: 'replace' } }, 'is-promoted'],
  ['all of its hosts are off', withNode('b', 'c'), 'waits'],
  ['its primary is on a running client host', onClient('running'), 'keeps-primary'],
  ['that host is off', onClient('silent'), 'is-promoted-if-caught-up'],
  ['only the Control Plane is down there', onClient('stopped'), 'is-promoted-if-running'],
])('what happens to a node if %s', (_, changes, kind) => {
  expect(derivePlan(changes).effects.find(({ subject }) => subject === 'app:n1')?.kind).toBe(kind);
});

test.each<[string, Partial<Facts>, boolean]>([
  ['a node has replicas', { options: {} }, true],
  ['the nodes could not be read', { options: {}, databases: null }, true],
  ['there is no node', { options: {}, databases: { writtenAt: null, nodes: [] } }, false],
  ['the answer could not override the evidence', { options: {}, leaderSeenAt: 40 }, false],
])('whether to ask about a partition if %s', (_, changes, isAsked) => {
  expect(derivePlan(changes).asksAboutPartition).toBe(isAsked);
});

test('phase 3 is repeated only if it may have trusted a primary that is now in doubt', () => {
  expect(derivePlan({ earlier }).steps).not.toContain('repeat-phase-3');
  expect(derivePlan({ earlier, options: {} }).steps).toContain('repeat-phase-3');
});

test('a server that this recovery has stopped needs no fencing, and one that only a backup lists does', () => {
  const servers = [running('a'), absent('b', { marks: ['stopped'] }), absent('c')];
  expect(derivePlan({ servers, source: 'backup', backup })).toMatchObject({
    fence: ['c', 'z'],
    survivors: ['b'],
  });
});

test('on systemd, nothing restarts, and a new machine gets its configuration from the backup', () => {
  const changes = { source: 'backup', backup, orchestrator: { lacksConfig: true } } as const;
  const { steps, irreversible } = derivePlan(changes, 'systemd');
  expect(steps.slice(0, 4)).toEqual([
    'take-backup',
    'install-config',
    'stop-service',
    'install-credentials',
  ]);
  expect(irreversible.map(({ kind }) => kind)).toEqual(['accepts-writes']);
});
