// @module-tag slow
// What holds for every inventory, tried on many.

import { spawnSync } from 'node:child_process';
import { describe, expect, test } from 'vitest';
import { emitBundle, serializePlan } from '../compiler/bundle/bundle.ts';
import type { HostState } from '../compiler/cluster/hosts.ts';
import { loadTemplates, sh } from '../compiler/emit/templates.ts';
import { parseInventory } from '../compiler/inventory/parse.ts';
import { buildPlans } from '../compiler/pipeline/compile.ts';
import type { Plan, Role, Script } from '../compiler/plan/ir.ts';
import { readPlan } from '../compiler/plan/read.ts';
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

function plansOf(text: string): readonly Plan[] {
  const parsed = parseInventory(text, 'world.json');
  if (!parsed.ok) throw new Error(parsed.diagnostics.map(({ what }) => what).join('; '));
  return buildPlans(parsed.inventory);
}

function everyPlan(check: (plan: Plan) => void, runs: number): void {
  fc.assert(
    fc.property(worlds, (world) => {
      for (const plan of plansOf(inventoryText(world))) check(plan);
    }),
    { numRuns: runs },
  );
}

test('the order of hosts affects only the copy of the inventory', { tags: ['exhaustive'] }, () => {
  const copies = /(^|\/)(inventory\.json|SHA256SUMS)$/u;
  const files = (text: string) =>
    [...emitBundle(plansOf(text), text, templates)].filter(({ path }) => !copies.test(path));
  fc.assert(
    fc.property(worlds, fc.integer(), (world, seed) => {
      const shuffled = inventoryText(
        world,
        (hosts) =>
          fc.sample(fc.shuffledSubarray([...hosts], { minLength: hosts.length }), {
            seed,
            numRuns: 1,
          })[0] ?? [],
      );
      expect(files(shuffled)).toEqual(files(inventoryText(world)));
    }),
    { numRuns: 15 },
  );
});

test('compile and emit produce the same files', { tags: ['exhaustive'] }, () => {
  everyPlan((plan) => {
    const read = readPlan(serializePlan(plan), 'plan.json');
    if (!read.ok) throw new Error(read.diagnostics.map(({ what }) => what).join('; '));
    expect([...emitBundle([read.plan], null, templates)]).toEqual([
      ...emitBundle([plan], null, templates),
    ]);
  }, 10);
});

/** The scripts of the recovery, in the order of execution. */
function orderOf({ scripts }: Plan): readonly Script[] {
  return scripts.filter(({ order }) => order !== null);
}

/** Legal ids that look like parts of names. */
const trickyIds: fc.Arbitrary<readonly string[]> = fc.uniqueArray(
  fc
    .array(fc.constantFrom('a', 'b', '1', '01', '-', '--', '-on-', '-on-a', 'remove-a', 'start'), {
      minLength: 1,
      maxLength: 4,
    })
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

function everyNamedPlan(check: (plan: Plan) => void): void {
  fc.assert(
    fc.property(worlds, trickyIds, (world, ids) => {
      for (const plan of plansOf(renamed(world, ids))) check(plan);
    }),
    { numRuns: 60 },
  );
}

describe('names', () => {
  test('in each directory, scripts sort in execution order, numbered from 1 without gaps', () => {
    everyNamedPlan((plan) => {
      const turns = orderOf(plan);
      expect(turns.map(({ order }) => order)).toEqual(turns.map((_, index) => index + 1));
      for (const [folder, when] of [
        ['', 'always'],
        ['if-needed/', 'if-needed'],
      ]) {
        const names = turns
          .filter((turn) => turn.when === when)
          .map(({ path }) => path.slice(folder?.length));
        expect(names).toEqual([...names].sort());
        const width = Math.max(2, String(names.length).length);
        for (const [index, name] of names.entries()) {
          expect(name.slice(0, width + 1)).toBe(`${String(index + 1).padStart(width, '0')}-`);
          expect(name).not.toContain('/');
        }
      }
    });
  });

  test('no two names are equal, and each ends with the host on which the script runs', () => {
    everyNamedPlan((plan) => {
      const turns = plan.scripts;
      expect(new Set(turns.map(({ path }) => path)).size).toBe(turns.length);
      for (const { path, host, subject } of turns) {
        expect(path.endsWith(`${subject === host ? '' : `-${subject}`}-on-${host}.sh`)).toBe(true);
      }
    });
  });

  test('hosts are reattached before others are removed, removed before they join, and so on', () => {
    const stages: readonly (readonly Role[])[] = [
      ...([['prepare'], ['restore'], ['rewrite'], ['start']] as const),
      ...([['reattach'], ['remove'], ['join']] as const),
      ['client-swarm', 'client-clear', 'client-join'],
      ['clients'],
      ['verify'],
    ];
    everyNamedPlan((plan) => {
      const turns = orderOf(plan);
      const reached = turns.map(({ role }) => stages.findIndex((roles) => roles.includes(role)));
      expect(reached).toEqual([...reached].sort((a, b) => a - b));
    });
  });
});

test('each host is removed, reattached or joined once, as its state requires', () => {
  everyPlan((plan) => {
    const turns = orderOf(plan);
    const guide = plan.recovery.rejoin === 'guide';
    for (const host of plan.cluster.hosts) {
      const ways = (...roles: readonly Role[]) =>
        turns
          .filter(({ subject, role }) => subject === host.id && roles.includes(role))
          .map(({ when }) => when);
      if (host.id === plan.recovery.host) {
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

test('quoted values survive a round trip through bash', () => {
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
  fc.assert(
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
