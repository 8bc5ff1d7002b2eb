import { describe, expect, test } from 'vitest';
import type { Inventory } from '../../../compiler/inventory/schema.ts';
import { buildPlans } from '../../../compiler/pipeline/compile.ts';
import { inventoryOf, planOf, scriptTexts, type World } from '../inventories.ts';

/** The paths of the recovery, in the order of execution. */
function pathsOf(world: World): readonly string[] {
  return planOf(world).scripts.flatMap(({ path, order }) => (order === null ? [] : path));
}

type TestCase = readonly [string, { readonly given: World; readonly want: readonly string[] }];

const paths: readonly TestCase[] = [
  [
    'two of three return with their disks',
    {
      given: { servers: ['alive', 'returning', 'returning'] },
      want: [
        '01-prepare-on-s-1.sh',
        '02-restore-on-s-1.sh',
        '03-rewrite-on-s-1.sh',
        '04-start-on-s-1.sh',
        '05-reattach-on-s-2.sh',
        '06-reattach-on-s-3.sh',
        'if-needed/01-remove-s-2-on-s-1.sh',
        'if-needed/02-remove-s-3-on-s-1.sh',
        'if-needed/03-join-on-s-2.sh',
        'if-needed/04-join-on-s-3.sh',
        '07-verify-on-s-1.sh',
      ],
    },
  ],
  [
    'one replaced, one gone',
    {
      given: { servers: ['alive', 'replaced', 'gone'] },
      want: [
        '01-prepare-on-s-1.sh',
        '02-restore-on-s-1.sh',
        '03-rewrite-on-s-1.sh',
        '04-start-on-s-1.sh',
        '05-remove-s-2-on-s-1.sh',
        '06-remove-s-3-on-s-1.sh',
        '07-join-on-s-2.sh',
        '08-verify-on-s-1.sh',
      ],
    },
  ],
  [
    'the procedure of the guide',
    {
      given: { servers: ['alive', 'returning', 'gone'], recovery: { rejoin: 'guide' } },
      want: [
        '01-prepare-on-s-1.sh',
        '02-restore-on-s-1.sh',
        '03-rewrite-on-s-1.sh',
        '04-start-on-s-1.sh',
        '05-remove-s-2-on-s-1.sh',
        '06-remove-s-3-on-s-1.sh',
        '07-join-on-s-2.sh',
        '08-verify-on-s-1.sh',
      ],
    },
  ],
  [
    'clients in every state',
    {
      given: { servers: ['lost', 'alive', 'lost'], clients: ['alive', 'replaced', 'gone', 'lost'] },
      want: [
        '01-prepare-on-s-2.sh',
        '02-restore-on-s-2.sh',
        '03-rewrite-on-s-2.sh',
        '04-start-on-s-2.sh',
        '05-reattach-on-s-1.sh',
        '06-reattach-on-s-3.sh',
        'if-needed/01-remove-s-1-on-s-2.sh',
        'if-needed/02-remove-s-3-on-s-2.sh',
        'if-needed/03-remove-c-1-on-s-2.sh',
        '07-remove-c-2-on-s-2.sh',
        '08-remove-c-3-on-s-2.sh',
        'if-needed/04-remove-c-4-on-s-2.sh',
        'if-needed/05-join-on-s-1.sh',
        'if-needed/06-join-on-s-3.sh',
        'if-needed/07-clear-on-c-1.sh',
        'if-needed/08-join-client-c-1-on-s-2.sh',
        '09-clear-on-c-2.sh',
        '10-join-client-c-2-on-s-2.sh',
        'if-needed/09-clear-on-c-4.sh',
        'if-needed/10-join-client-c-4-on-s-2.sh',
        '11-start-clients-on-s-2.sh',
        '12-verify-on-s-2.sh',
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
        '01-prepare-on-s-1.sh',
        '02-restore-on-s-1.sh',
        '03-rewrite-on-s-1.sh',
        '04-start-on-s-1.sh',
        '05-verify-on-s-1.sh',
      ],
    },
  ],
];

test.each(paths)('scripts are in the expected order: %s', (_, { given, want }) => {
  expect(pathsOf(given)).toEqual(want);
});

test('script numbers are padded to one width per directory, even beyond 99', () => {
  const paths = pathsOf({
    servers: ['alive', ...Array.from({ length: 12 }, () => 'returning' as const)],
    clients: Array.from({ length: 40 }, () => 'replaced' as const),
  });
  expect(paths[4]).toBe('005-reattach-on-s-2.sh');
  expect(paths[15]).toBe('016-reattach-on-s-13.sh');
  expect(paths[16]).toBe('if-needed/01-remove-s-2-on-s-1.sh');
  expect(paths.at(-1)).toBe('137-verify-on-s-1.sh');
});

describe('derived plan settings', () => {
  test('there is no token window if no survivor could hold an old auth token', () => {
    const lost: World = {
      servers: ['replaced', 'returning', 'gone'],
      recovery: { snapshot: { source: 'saved', path: '/b/s.db' } },
      swarm: { stackFile: '/root/s.yaml' },
    };
    const window = (world: World) =>
      scriptTexts(planOf(world)).get('03-rewrite-on-s-1.sh')?.includes('--auth-token');
    expect(window(lost)).toBe(false);
    expect(window({ ...lost, clients: ['alive'] })).toBe(true);
    expect(window({ servers: ['alive', 'returning', 'gone'] })).toBe(true);
  });

  test('each script names the next: of its own host if it is an if-needed script, else the next expected one', () => {
    const plan = planOf({ servers: ['alive', 'returning', 'returning'] });
    const next = new Map(plan.scripts.map((script) => [script.path, script.next]));
    expect(next.get('04-start-on-s-1.sh')).toBe('05-reattach-on-s-2.sh, on s-2 (10.0.1.2)');
    expect(next.get('03-rewrite-on-s-1.sh')).toBe('04-start-on-s-1.sh, here on s-1');
    expect(next.get('if-needed/02-remove-s-3-on-s-1.sh')).toBe(
      '07-verify-on-s-1.sh, here on s-1; if s-3 comes back, first if-needed/04-join-on-s-3.sh, on s-3 (10.0.1.3)',
    );
    expect(next.get('if-needed/03-join-on-s-2.sh')).toBe('07-verify-on-s-1.sh, on s-1 (10.0.1.1)');
  });

  test('before an incident there is a plan for each server host', () => {
    const plans = buildPlans(inventoryOf({ servers: ['-', '-', '-'], clients: ['-'] }));
    expect(plans.map((plan) => plan.name)).toEqual(['acme-s-1', 'acme-s-2', 'acme-s-3']);
    expect(plans.map((plan) => plan.quorum.verdict)).toEqual(['unknown', 'unknown', 'unknown']);
  });

  test('notes and timer settings do not change the inventory digest, so a recovery can continue', () => {
    const inventory = inventoryOf({
      servers: ['alive', 'lost', 'lost'],
      recovery: { host: 's-1' },
    });
    const digests = (...inventories: readonly Inventory[]) =>
      new Set(inventories.map((each) => buildPlans(each)[0]?.inventory));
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
