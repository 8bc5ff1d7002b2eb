import { describe, expect, test } from 'vitest';
import type { Inventory } from '../../../compiler/inventory/schema.ts';
import { buildPlan } from '../../../compiler/plan/build.ts';
import { formatCommand, listCommands } from '../../../compiler/plan/steps.ts';
import { inventoryOf, planOf, scriptTexts, type World } from '../inventories.ts';

/** The commands of the recovery in order, in parentheses if they run only when needed. */
function pathsOf(world: World): readonly string[] {
  return listCommands(planOf(world))
    .filter(({ role }) => role !== 're-add' && role !== 'client-swarm')
    .map((step) => (step.when === 'always' ? formatCommand(step) : `(${formatCommand(step)})`));
}

type TestCase = readonly [string, { readonly given: World; readonly want: readonly string[] }];

const paths: readonly TestCase[] = [
  [
    'two of three return with their disks',
    {
      given: { servers: ['alive', 'returning', 'returning'] },
      want: [
        's-1/1-prepare.sh',
        's-1/2-restore.sh',
        's-1/3-rewrite.sh',
        's-1/4-start.sh',
        's-2/6-reattach.sh',
        's-3/6-reattach.sh',
        '(s-1/5-remove.sh --target s-2)',
        '(s-1/5-remove.sh --target s-3)',
        '(s-2/6-join.sh)',
        '(s-3/6-join.sh)',
        's-1/8-verify.sh',
      ],
    },
  ],
  [
    'one replaced, one gone',
    {
      given: { servers: ['alive', 'replaced', 'gone'] },
      want: [
        's-1/1-prepare.sh',
        's-1/2-restore.sh',
        's-1/3-rewrite.sh',
        's-1/4-start.sh',
        's-1/5-remove.sh --target s-2',
        's-1/5-remove.sh --target s-3',
        's-2/6-join.sh',
        's-1/8-verify.sh',
      ],
    },
  ],
  [
    'the procedure of the guide',
    {
      given: { servers: ['alive', 'returning', 'gone'], recovery: { rejoin: 'guide' } },
      want: [
        's-1/1-prepare.sh',
        's-1/2-restore.sh',
        's-1/3-rewrite.sh',
        's-1/4-start.sh',
        's-1/5-remove.sh --target s-2',
        's-1/5-remove.sh --target s-3',
        's-2/6-join.sh',
        's-1/8-verify.sh',
      ],
    },
  ],
  [
    'clients in every state',
    {
      given: { servers: ['lost', 'alive', 'lost'], clients: ['alive', 'replaced', 'gone', 'lost'] },
      want: [
        's-2/1-prepare.sh',
        's-2/2-restore.sh',
        's-2/3-rewrite.sh',
        's-2/4-start.sh',
        's-1/6-reattach.sh',
        's-3/6-reattach.sh',
        '(s-2/5-remove.sh --target s-1)',
        '(s-2/5-remove.sh --target s-3)',
        '(s-2/5-remove.sh --target c-1)',
        's-2/5-remove.sh --target c-2',
        's-2/5-remove.sh --target c-3',
        '(s-2/5-remove.sh --target c-4)',
        '(s-1/6-join.sh)',
        '(s-3/6-join.sh)',
        '(c-1/7-clear.sh)',
        '(s-2/7-join-client.sh --target c-1)',
        'c-2/7-clear.sh',
        's-2/7-join-client.sh --target c-2',
        '(c-4/7-clear.sh)',
        '(s-2/7-join-client.sh --target c-4)',
        's-2/7-start-clients.sh',
        's-2/8-verify.sh',
      ],
    },
  ],
  [
    'a single server',
    {
      given: {
        servers: ['replaced'],
        recovery: { snapshot: { source: 'saved', path: '/b/s.db' } },
        swarm: { stackFile: '/root/s.yaml' },
      },
      want: [
        's-1/1-prepare.sh',
        's-1/2-restore.sh',
        's-1/3-rewrite.sh',
        's-1/4-start.sh',
        's-1/8-verify.sh',
      ],
    },
  ],
];

test.each(paths)('scripts are in the expected order: %s', (_, { given, want }) => {
  expect(pathsOf(given)).toEqual(want);
});

describe('derived plan settings', () => {
  test('there is no token window if no survivor could hold an old auth token', () => {
    const lost: World = {
      servers: ['replaced', 'returning', 'gone'],
      recovery: { snapshot: { source: 'saved', path: '/b/s.db' } },
      swarm: { stackFile: '/root/s.yaml' },
    };
    const window = (world: World) =>
      scriptTexts(planOf(world)).get('s-1/3-rewrite.sh')?.includes('--auth-token');
    expect(window(lost)).toBe(false);
    expect(window({ ...lost, clients: ['alive'] })).toBe(true);
    expect(window({ servers: ['alive', 'returning', 'gone'] })).toBe(true);
  });

  test('before an incident any server can be the recovery host, and the others are told which', () => {
    const plan = planOf({ servers: ['-', '-', '-'], clients: ['-'] });
    expect(plan).toMatchObject({ name: 'acme', recovery: { host: null } });
    expect(listCommands(plan, 's-2').slice(3, 6).map(formatCommand)).toEqual([
      's-2/4-start.sh',
      's-1/6-reattach.sh --recovery-host s-2',
      's-3/6-reattach.sh --recovery-host s-2',
    ]);
  });

  test('notes and timer settings do not change the inventory digest, so a recovery can continue', () => {
    const inventory = inventoryOf({
      servers: ['alive', 'lost', 'lost'],
      recovery: { host: 's-1' },
    });
    const digests = (...inventories: readonly Inventory[]) =>
      new Set(inventories.map((each) => buildPlan(each).inventory));
    const hosts = inventory.hosts.map((host) => ({ ...host, notes: 'in room B' }));
    const because = { ...inventory.recovery, because: 'it holds the most' };
    const before = { ...inventory.before, keep: 30 };
    const same = [
      { notes: 'on call: database team' },
      { hosts },
      { recovery: because },
      { before },
    ];
    expect(digests(inventory, ...same.map((each) => ({ ...inventory, ...each }))).size).toBe(1);
    const other = { ...inventory, recovery: { ...inventory.recovery, tokenWindow: 13 } };
    expect(digests(inventory, other).size).toBe(2);
  });
});
