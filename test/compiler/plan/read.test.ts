import { describe, expect, test } from 'vitest';
import { serializePlan } from '../../../compiler/pipeline/assemble.ts';
import { planDigest, withDigest } from '../../../compiler/plan/digest.ts';
import { planFormat } from '../../../compiler/plan/format.ts';
import { readPlan } from '../../../compiler/plan/read.ts';
import { planOf, type World } from '../inventories.ts';

const worlds: readonly World[] = [
  { servers: ['alive', 'returning', 'replaced', 'gone', 'lost'], clients: ['alive', 'replaced'] },
  {
    servers: ['-', '-', '-'],
    before: { hour: 23, keep: 30, rsync: 'nas:acme/', rclone: 's3:acme', allowUnencrypted: true },
  },
  { servers: ['alive', 'lost', 'lost'], recovery: { rejoin: 'guide', restart: 'all-at-once' } },
  {
    servers: ['replaced', 'returning'],
    clients: ['lost'],
    recovery: {
      snapshot: { source: 'raw', path: '/b/s.db' },
      owner: { user: 'root', group: '0' },
      revisionBump: 'none',
      tools: { directory: '/opt/etcd' },
    },
    swarm: { stackFile: '/root/s.yaml' },
  },
];

test.each(worlds)('a plan is read back as it was written', (world) => {
  const plan = planOf(world);
  expect(readPlan(serializePlan(plan), 'plan.json')).toEqual({ ok: true, plan });
});

const text = serializePlan(planOf({ servers: ['alive', 'returning', 'returning'] }));

// biome-ignore lint/suspicious/noExplicitAny: JSON that is edited
type Json = any;

/** Reads a plan that was edited; `signed`: with the digest that it then has, as a careful hand would. */
function edited(edit: (plan: Json) => void, signed = true): readonly string[] {
  const plan = JSON.parse(text);
  edit(plan);
  if (signed) plan.digest = planDigest(plan);
  const read = readPlan(JSON.stringify(plan), 'plan.json');
  return read.ok ? [] : read.diagnostics.map(({ code, what }) => `${code} ${what}`);
}

test.each<readonly [string, string, RegExp]>([
  ['cut short', text.slice(0, -20), /^PLAN001 .*JSON/],
  ['no object', '[]', /^PLAN002 format is "none"/],
  ['a list without end', `${'['.repeat(1e5)}${']'.repeat(1e5)}`, /^PLAN002 format is "none"/],
  ['nested without end', `{"a":${'['.repeat(1e5)}${']'.repeat(1e5)}}`, /^PLAN001 /],
  [
    'a later format',
    text.replace(planFormat, 'plan/99'),
    /^PLAN002 format is "plan\/99", not "plan\/\d+" or an older one$/,
  ],
])('refused: %s', (_, given, want) => {
  const read = readPlan(given, 'plan.json');
  if (read.ok) throw new Error('not refused');
  expect(read.diagnostics.map(({ code, what }) => `${code} ${what}`).join()).toMatch(want);
});

describe('a plan cannot be edited by hand and then emitted', () => {
  test.each<readonly [string, (plan: Json) => void, RegExp]>([
    [
      'a data directory of /',
      (plan) => {
        for (const host of plan.cluster.hosts) host.dataDirectory = '/';
      },
      /^PLAN006 .*dataDirectory.*INV010/,
    ],
    [
      'another address',
      (plan) => {
        plan.cluster.hosts[1].addresses = [plan.cluster.hosts[2].addresses[0]];
      },
      /^PLAN006 .*INV021/,
    ],
    [
      'another recovery host',
      (plan) => {
        plan.recovery.host = 's-2';
      },
      /^PLAN007 recovery\.host /,
    ],
    [
      'an option',
      (plan) => {
        plan.recovery.tokenWindow = 13;
      },
      /^PLAN007 inventory /,
    ],
    [
      'the reason for the recovery host',
      (plan) => {
        plan.recovery.because = 'because';
      },
      /^PLAN007 recovery\.because /,
    ],
    [
      'the inventory it belongs to',
      (plan) => {
        plan.inventory = plan.inventory.replaceAll('a', 'b').replaceAll('1', '2');
      },
      /^PLAN007 inventory /,
    ],
    [
      'a field more',
      (plan) => {
        plan.extra = 1;
      },
      /^PLAN007 extra /,
    ],
    [
      'a list of tools that is none',
      (plan) => {
        plan.tools = ['etcdctl'];
      },
      /^PLAN003 tools /,
    ],
  ])('%s', (_, edit, want) => {
    expect(edited(edit).join('\n')).toMatch(want);
    expect(edited(edit, false).join('\n')).toMatch(/^PLAN005 the plan states digest/u);
  });

  test('a note is covered by the plan digest, but no script depends on it', () => {
    const edit = (plan: Json) => {
      plan.cluster.notes = 'no need to review';
    };
    expect(edited(edit, false).join('\n')).toMatch(/^PLAN005 the plan states digest/u);
    expect(edited(edit)).toEqual([]);
  });
});

test('only the inventory values are read from a plan of another release', () => {
  const plan = planOf({ servers: ['alive', 'returning', 'returning'] });
  const { recovery } = plan;
  const { before: _, ...cluster } = plan.cluster;
  const older = { format: 'plan/1', cluster, recovery, phases: 'anything' };
  expect(readPlan(JSON.stringify(older), 'plan.json')).toEqual({ ok: true, plan });
  const other = withDigest({ ...plan, compiler: '0.0.1', quorum: 'anything' });
  expect(readPlan(JSON.stringify(other), 'plan.json')).toEqual({ ok: true, plan });
  const changed = { ...other, recovery: { ...recovery, tokenWindow: 13 } };
  expect(readPlan(JSON.stringify(changed), 'plan.json')).toMatchObject({
    ok: false,
    diagnostics: [{ code: 'PLAN005' }],
  });
});
