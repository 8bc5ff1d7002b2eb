// @module-tag slow
// What holds for every inventory, tried on many.

import { spawnSync } from 'node:child_process';
import { describe, expect, test } from 'vitest';
import type { HostState } from '../compiler/cluster/hosts.ts';
import { loadTemplates, sh } from '../compiler/emit/templates.ts';
import { parseInventory } from '../compiler/inventory/parse.ts';
import { emitBundle, serializePlan } from '../compiler/pipeline/assemble.ts';
import { buildPlan } from '../compiler/plan/build.ts';
import type { Plan, Role } from '../compiler/plan/ir.ts';
import { getScriptHost, getScriptRole } from '../compiler/plan/jobs.ts';
import { readPlan } from '../compiler/plan/read.ts';
import { listCommands } from '../compiler/plan/steps.ts';
import { inventoryText, type World } from './compiler/inventories.ts';
import { fc } from './tools/property.ts';

const templates = loadTemplates();

const lostStates = ['returning', 'replaced', 'gone', 'lost'] as const;

/** Worlds whose quorum is lost, and worlds before an incident, with every choice of a recovery. */
const worlds: fc.Arbitrary<World> = fc
  .record({
    alive: fc.integer({ min: 1, max: 3 }),
    total: fc.boolean(),
    extra: fc.integer({ min: 0, max: 3 }),
    declared: fc.boolean(),
    states: fc.array(fc.constantFrom(...lostStates), { minLength: 8, maxLength: 8 }),
    clients: fc.array(fc.constantFrom<HostState>('alive', ...lostStates), { maxLength: 3 }),
    rejoin: fc.constantFrom('evidence', 'guide'),
    restart: fc.constantFrom('rolling', 'all-at-once', 'none'),
    rewriteMembership: fc.constantFrom('loopback', 'skip'),
    tokenWindow: fc.constantFrom(0, 12),
    revisionBump: fc.constantFrom<number | 'none'>('none', 7),
    source: fc.constantFrom('freshest', 'saved', 'raw'),
  })
  .map(({ alive, total, extra, declared, states, clients, source, ...choices }) => {
    const recovery = { ...choices, snapshot: { source, path: '/b/it is a "file".db' } };
    const swarm = { stackFile: '/root/stack file.yaml' };
    if (!declared) {
      const none = (many: number) => Array.from({ length: many }, () => '-' as const);
      return { servers: none(alive + extra), clients: none(clients.length), recovery, swarm };
    }
    if (total) {
      const servers: readonly HostState[] = ['replaced', ...states.slice(0, alive + extra)];
      return { servers, clients, recovery: { ...recovery, host: 's-1' }, swarm };
    }
    // One more lost than alive: less than half and one.
    const survivors = Array.from({ length: alive }, () => 'alive' as const);
    return { servers: [...survivors, ...states.slice(0, alive + extra)], clients, recovery, swarm };
  });

function planOf(text: string): Plan {
  const parsed = parseInventory(text, 'world.json');
  if (!parsed.ok) throw new Error(parsed.diagnostics.map(({ what }) => what).join('; '));
  return buildPlan(parsed.inventory);
}

async function everyPlan(check: (plan: Plan) => void, runs: number): Promise<void> {
  await fc.assert(
    fc.property(worlds, (world) => check(planOf(inventoryText(world)))),
    { numRuns: runs },
  );
}

test('the order of hosts affects only the copy of the inventory', {
  tags: ['exhaustive'],
}, async () => {
  const copies = /(^|\/)(inventory\.json|bundle\.lock|SHA256SUMS)$/u;
  const files = (text: string) =>
    [...emitBundle(planOf(text), text, templates)].filter(({ path }) => !copies.test(path));
  await fc.assert(
    fc.property(worlds, fc.array(fc.nat(), { minLength: 16 }), (world, ranks) => {
      const shuffled = inventoryText(world, (hosts) =>
        hosts.toSorted((a, b) => (ranks[hosts.indexOf(a)] ?? 0) - (ranks[hosts.indexOf(b)] ?? 0)),
      );
      expect(files(shuffled)).toEqual(files(inventoryText(world)));
    }),
    { numRuns: 15 },
  );
});

test('compile and emit produce the same files', { tags: ['exhaustive'] }, async () => {
  await everyPlan((plan) => {
    const read = readPlan(serializePlan(plan), 'plan.json');
    if (!read.ok) throw new Error(read.diagnostics.map(({ what }) => what).join('; '));
    expect([...emitBundle(read.plan, null, templates)]).toEqual([
      ...emitBundle(plan, null, templates),
    ]);
  }, 10);
});

/** Legal ids that look like parts of names. */
const trickyIds: fc.Arbitrary<readonly string[]> = fc.uniqueArray(
  fc
    .array(
      fc.constantFrom('a', '1', '-', '-on-', 'before', 'databases', 'manual', 'tools', 'start'),
      {
        minLength: 1,
        maxLength: 4,
      },
    )
    .map((parts) => parts.join(''))
    .filter((id) => /^[a-z0-9]([a-z0-9-]*[a-z0-9])?$/u.test(id)),
  { minLength: 9, maxLength: 9 },
);

/** The inventory of a world in which hosts have these ids. */
function renamed(world: World, ids: readonly string[]): string {
  const inventory = JSON.parse(inventoryText(world));
  const names = new Map<string, string>(
    inventory.hosts.map(({ id }: { id: string }, index: number) => [id, ids[index] ?? id]),
  );
  for (const host of inventory.hosts) host.id = names.get(host.id);
  const { host } = inventory.recovery;
  if (host !== undefined) inventory.recovery.host = names.get(host);
  return JSON.stringify(inventory);
}

async function everyNamedPlan(check: (plan: Plan) => void): Promise<void> {
  await fc.assert(
    fc.property(worlds, trickyIds, (world, ids) => check(planOf(renamed(world, ids)))),
    { numRuns: 60 },
  );
}

describe('names', () => {
  test('no two scripts have the same path, which says what the script does and where', async () => {
    await everyNamedPlan(({ scripts }) => {
      expect(new Set(scripts.map(({ path }) => path)).size).toBe(scripts.length);
      for (const { path, role, host } of scripts)
        expect([getScriptRole(path), getScriptHost(path) ?? null]).toEqual([role, host]);
    });
  });

  test('every command of a recovery runs a script of the bundle', async () => {
    await everyNamedPlan((plan) => {
      const paths = plan.scripts.map(({ path }) => path);
      expect(listCommands(plan).filter(({ path }) => !paths.includes(path))).toEqual([]);
    });
  });

  test('hosts are reattached before others are removed, removed before they join, and so on', async () => {
    const stages: readonly (readonly Role[])[] = [
      ...([['prepare'], ['restore'], ['rewrite'], ['start']] as const),
      ...([['reattach'], ['remove'], ['join']] as const),
      ['client-swarm', 'client-clear', 'client-join'],
      ['clients'],
      ['re-add'],
      ['verify'],
    ];
    await everyNamedPlan((plan) => {
      const turns = listCommands(plan);
      const reached = turns.map(({ role }) => stages.findIndex((roles) => roles.includes(role)));
      expect(reached).toEqual([...reached].sort((a, b) => a - b));
    });
  });
});

test('each host is removed, reattached or joined once, as its state requires', async () => {
  await everyPlan((plan) => {
    const turns = listCommands(plan);
    const guide = plan.recovery.rejoin === 'guide';
    for (const host of plan.cluster.hosts) {
      const ways = (...roles: readonly Role[]) =>
        turns
          .filter(({ target, role }) => target === host.id && roles.includes(role))
          .map(({ when }) => when);
      if (host.id === turns[0]?.host) {
        expect(ways('remove')).toEqual([]);
        continue;
      }
      const joining = host.state === 'replaced' || (guide && host.mode === 'server');
      const removed = joining || host.state === 'gone';
      expect(ways('remove')).toEqual([removed ? 'always' : 'if-needed']);
      const joins = host.state === 'gone' ? [] : [joining ? 'always' : 'if-needed'];
      expect(ways('join', 'client-join')).toEqual(joins);
      const kept = host.state !== 'gone' && host.state !== 'replaced' && !guide;
      if (host.mode === 'server') expect(ways('reattach')).toEqual(kept ? ['always'] : []);
    }
  }, 100);
});

test('quoted values survive a round trip through bash', async () => {
  const tricky = fc.string({
    unit: fc.oneof(
      fc.constantFrom(
        "'",
        '"',
        '\u2018',
        '\u2019',
        '\u201d',
        '\\',
        '$',
        '`',
        '!',
        '\n',
        ' ',
        '*',
        '{',
        '}',
        ';',
        '-',
        '\t',
        'é',
      ),
      fc.string({ unit: 'binary', minLength: 1, maxLength: 1 }),
    ),
  });
  await fc.assert(
    fc.property(fc.array(tricky, { maxLength: 20 }), (values) => {
      // Bash can hold everything but NUL.
      const held = values.map((value) => value.replaceAll('\0', ''));
      const script = `printf '%s\\0' ${held.map(sh).join(' ')}`;
      const { stdout } = spawnSync('bash', ['-c', script], { encoding: 'utf8' });
      expect(stdout).toBe(held.length === 0 ? '\0' : held.map((value) => `${value}\0`).join(''));
    }),
    { numRuns: 60 },
  );
});
