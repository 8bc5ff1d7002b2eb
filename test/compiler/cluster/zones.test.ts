import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import * as fc from 'fast-check';
import { afterAll, describe, expect, test } from 'vitest';
import { assessZones, proposePlacements } from '../../../compiler/cluster/zones.ts';
import { resolveLostHosts } from '../../../compiler/drill/loss.ts';
import { chooseIncident } from '../../../compiler/drill/stage.ts';
import { loadTemplates } from '../../../compiler/emit/templates.ts';
import { parseInventory } from '../../../compiler/inventory/parse.ts';
import { emitBundle } from '../../../compiler/pipeline/assemble.ts';
import { reportQuorum } from '../../../compiler/pipeline/validate.ts';
import { buildPlan } from '../../../compiler/plan/build.ts';
import { digestWithoutDeadlines } from '../../../compiler/plan/identity.ts';
import type { Plan } from '../../../compiler/plan/ir.ts';
import { readPlan } from '../../../compiler/plan/read.ts';
import { openDiffInput } from '../../../compiler/review/diff-input.ts';
import { summarizeDiff } from '../../../compiler/review/diff-summary.ts';
import { isDocument } from '../../../compiler/review/digests.ts';

const folder = mkdtempSync(join(tmpdir(), 'zones-'));
afterAll(() => rmSync(folder, { recursive: true }));

/** A letter is the zone of the next host, and `-` is none. Servers s-1, s-2 ... precede the slash, and clients c-1 ... follow it. */
function write(layout: string, settings: object = {}): string {
  const hosts = layout.split('/').flatMap((zones, net) =>
    [...zones].map((zone, index) => ({
      id: `${net === 0 ? 's' : 'c'}-${index + 1}`,
      addresses: [`10.0.${net}.${index + 1}`],
      mode: net === 0 ? 'server' : 'client',
      ...(zone === '-' ? {} : { zone }),
    })),
  );
  return JSON.stringify({ cluster: 'acme', hosts, ...settings });
}

function save(name: string, text: string): string {
  writeFileSync(join(folder, name), text);
  return join(folder, name);
}

function parse(text: string, lost: readonly string[] = []) {
  const parsed = parseInventory(text, 'inventory.json', lost);
  if (!parsed.ok) throw new Error(parsed.diagnostics[0]?.what);
  return parsed;
}

const planFor = (text: string) => buildPlan(parse(text).inventory);
const find = (code: string, text: string, lost: readonly string[] = []) =>
  parseInventory(text, 'inventory.json', lost).diagnostics.find((each) => each.code === code);
const letters = (choices: string, minLength: number, maxLength: number) =>
  fc.array(fc.constantFrom(...choices), { minLength, maxLength }).map((all) => all.join(''));
const hasMajority = (up: number, all: number) => up > all - up;

describe('compared with a brute-force count', () => {
  test('the loss of each zone, wherever the servers without a zone are', async () => {
    const down = fc.uniqueArray(fc.nat(8), { maxLength: 3 });
    await fc.assert(
      fc.property(letters('abcd-', 1, 9), letters('abe-', 0, 3), down, (servers, clients, lost) => {
        const hosts = parse(write(`${servers}/${clients}`)).inventory.hosts.map((host, index) => ({
          ...host,
          state: lost.includes(index) ? ('lost' as const) : ('alive' as const),
        }));
        const losses = assessZones(hosts);
        expect(losses.map(({ zone }) => zone)).toEqual(
          [...new Set(servers + clients)].filter((zone) => zone !== '-').sort(),
        );
        for (const { zone, verdict, hosts: gone } of losses) {
          const outcomes = new Set<string>();
          for (let inside = 0; inside < 2 ** servers.length; inside += 1) {
            const up = [...servers].filter(
              (own, index) =>
                !lost.includes(index) && own !== zone && !(own === '-' && inside & (1 << index)),
            );
            outcomes.add(hasMajority(up.length, servers.length) ? 'kept' : 'lost');
          }
          expect(verdict).toBe(outcomes.size > 1 ? 'unknown' : [...outcomes][0]);
          expect(gone).toEqual(hosts.filter((host) => host.zone === zone).map(({ id }) => id));
        }
      }),
      { numRuns: 500 },
    );
  });

  test('plan quorum, with a mix of lost zones and hosts', async () => {
    await fc.assert(
      fc.property(
        letters('abcd', 1, 9),
        fc.array(fc.nat(17), { maxLength: 3 }),
        async (servers, picks) => {
          const ids = [...servers].map((_, index) => `s-${index + 1}`);
          const names = [...servers, ...ids];
          const lost = picks.map((pick) => names[pick % names.length] ?? '');
          const up = ids.filter(
            (id, index) => !lost.includes(id) && !lost.includes(servers.charAt(index)),
          );
          const isKept = hasMajority(up.length, ids.length);
          const { result } = await reportQuorum(save('mix.json', write(`${servers}/ae`)), lost);
          expect(result).toMatchObject({ alive: up, candidates: isKept ? [] : up });
          expect([result?.verdict !== 'lost', result?.next === null]).toEqual([isKept, isKept]);
        },
      ),
      { numRuns: 300 },
    );
  });

  test('the warning appears exactly if a zone is fatal, and each fix that it proposes is safe', async () => {
    const isSafe = (zones: readonly string[]) =>
      zones.every((lost) =>
        hasMajority(zones.filter((zone) => zone !== lost).length, zones.length),
      );
    await fc.assert(
      fc.property(letters('aabcd', 1, 9), letters('ae', 0, 1), (servers, clients) => {
        const text = write(`${servers}/${clients}`);
        expect(find('INV069', text) === undefined).toBe(isSafe([...servers]));
        if (isSafe([...servers])) return;
        for (const { from, to, newZones, counts } of proposePlacements(
          parse(text).inventory.hosts,
        )) {
          const zones = [...from.reduce((rest, zone) => rest.replace(zone, ''), servers)];
          for (const [index, zone] of to.entries()) zones.push(zone ?? `new-${index % newZones}`);
          expect(isSafe(zones)).toBe(true);
          expect(zones).toHaveLength(counts.reduce((sum, count) => sum + count));
        }
      }),
      { numRuns: 500 },
    );
  });
});

describe('advice', () => {
  test.each([
    ['aab', 'Move 1 server from a to a new zone (1+1+1).'],
    ['aab/c', 'Move 1 server from a to c (1+1+1).'],
    ['aabb', 'Add 1 server in a new zone (2+2+1).'],
    ['aabc', 'Add 1 server in b (2+2+1), or remove 1 server from a (1+1+1).'],
    ['aaa', 'Move 2 servers from a to new zones (1+1+1).'],
    ['a', 'Add 2 servers in new zones (1+1+1).'],
    ['aa-', 'Use at least three zones, with at most 1 server in each.'],
  ])('%s: %s', (layout, remedy) => {
    const found = find('INV069', write(layout));
    expect(found).toMatchObject({
      remedy: `${remedy} To accept the risk, list the zone in recovery.acceptZoneLoss.`,
      severity: 'warning',
    });
    expect(found?.why.includes('Two zones can never be safe')).toBe(/^aab+(?:\/|$)/u.test(layout));
  });

  test.each([
    ['aaa', {}, true],
    ['aaa/b', {}, true],
    ['aaa/a', { rsync: 'c-1:/backups' }, true],
    ['aaa/b', { rsync: 'localhost:/backups' }, true],
    ['aaa', { rclone: '/mnt/share' }, true],
    ['aaa/b', { rsync: 'root@10.0.1.1:/backups' }, false],
    ['aaa', { rsync: 's-2:/backups', rclone: 's3:acme' }, false],
    ['aab', { rsync: 's-1:/backups' }, false],
    ['aa-', {}, false],
    ['---', {}, false],
  ])('every backup of %s with %j stays in one zone: %s', (layout, before, expected) => {
    expect(
      find('INV070', write(layout, { before: { ...before, allowUnencrypted: true } })) !==
        undefined,
    ).toBe(expected);
  });

  test('accepting the loss of one zone does not accept that of another, and changes no identity', () => {
    const accept = (...acceptZoneLoss: string[]) => write('aabb', { recovery: { acceptZoneLoss } });
    expect(find('INV069', accept('a'))?.what).toBe('losing zone b loses quorum');
    expect(find('INV069', accept('a', 'b'))).toBeUndefined();
    const [plain, accepted] = [planFor(write('aabb')), planFor(accept('a', 'b'))];
    const identify = (plan: Plan) => [plan.inventory, plan.runDigest, digestWithoutDeadlines(plan)];
    expect(identify(accepted)).toEqual(identify(plain));
    expect(readPlan(JSON.stringify(accepted), 'plan.json')).toEqual({ ok: true, plan: accepted });
  });

  test('during an incident, only a missing zone is mentioned', () => {
    const codes = parse(write('aab/-'), ['a']).diagnostics.map(({ code }) => code);
    expect(codes).toEqual(['INV068']);
  });

  test('the next step allows for a named recovery host, and for a total loss', async () => {
    const next = async (text: string) =>
      (await reportQuorum(save('next.json', text), [])).result?.zones[0]?.next;
    expect(await next(write('aab', { recovery: { host: 's-1' } }))).toContain(
      'without recovery.host',
    );
    expect(await next(write('aaa'))).toContain('restore a backup on a new machine');
  });
});

test('--lost takes a zone for its servers and clients, and lists the zones after a typo', () => {
  expect(parse(write('aab/ab'), ['a']).inventory).toEqual(
    parse(write('aab/ab'), ['s-1', 's-2', 'c-1']).inventory,
  );
  expect(find('INV042', write('aab'), ['x'])?.remedy).toContain('or of these zones: a, b.');
});

test('zones change no script and no identity, and survive in plan.json', () => {
  const [plain, zoned] = [planFor(write('---/-')), planFor(write('aab/a'))];
  const identify = (plan: Plan) => [plan.inventory, plan.runDigest, digestWithoutDeadlines(plan)];
  const emit = (plan: Plan) => [...emitBundle(plan, null, loadTemplates())];
  const [before, after] = [emit(plain), emit(zoned)];
  expect(JSON.stringify(plain)).not.toContain('zone');
  expect(identify(zoned)).toEqual(identify(plain));
  const changed = after.filter(({ text }, index) => text !== before[index]?.text);
  expect(changed.map(({ path }) => path).filter((path) => !isDocument(path))).toEqual([]);
  expect(readPlan(JSON.stringify(zoned), 'plan.json')).toEqual({ ok: true, plan: zoned });
  const review = after.find(({ path }) => path === 'REVIEW.md')?.text;
  expect(review).toContain('| a | s-1, s-2, c-1 | s-3 | Is lost |');
  expect(review).toContain('**Warning:** Losing zone a loses quorum.');
});

test.each([
  [
    'abc',
    'abca',
    /even number of servers adds no fault tolerance.*Worse: losing zone a loses quorum.*Warning/su,
  ],
  ['abca', 'abcab', /Better: quorum survives the loss of any one zone/u],
  ['aaa', 'aab', /Better: backups are no longer only in zone a/u],
  ['abc', '---', /zone of s-1: "a" -> unset.*can no longer tell/su],
  ['aab', 'ccb', /^(?!.*(?:Better|Worse))/su],
])('plan diff from %s to %s', async (old, now, expected) => {
  const open = async (layout: string) => {
    const opened = await openDiffInput(save('plan.json', JSON.stringify(planFor(write(layout)))));
    if (!opened.ok) throw new Error('unreadable');
    return opened.input;
  };
  expect(summarizeDiff(await open(old), await open(now)).inventory.join('\n')).toMatch(expected);
});

describe('plan drill --lost', () => {
  test('loses the hosts of a zone, and single hosts', () => {
    const plan = buildPlan(parse(write('aabbc/ab')).inventory);
    const loss = resolveLostHosts(plan, ['a', 's-5'], 'bundle', 'return');
    const { hosts } = chooseIncident(
      { plan, recoveryHost: 's-3', lost: loss.ok ? loss.lost : [] },
      'destroyed',
    );
    expect(hosts.filter(({ outcome }) => outcome === 'replaced').map(({ id }) => id)).toEqual([
      's-1',
      's-2',
      's-5',
      'c-1',
    ]);
  });

  test.each([
    [write('aabbc'), 'a', /needs no recovery.*--lost a,s-5/u],
    [write('aaa'), 'a', /leaves no server/u],
    [write('aab'), 'x', /neither a host nor a zone/u],
    [write('aab', { recovery: { host: 's-1' } }), 'a', /the only host on which/u],
    [write('aab').replaceAll('"zone":"a"', '"zone":"a","state":"lost"'), 'b', /already says/u],
  ])('refuses a loss that cannot be practised: %#', (text, name, expected) => {
    expect(JSON.stringify(resolveLostHosts(planFor(text), [name], 'bundle', 'return'))).toMatch(
      expected,
    );
  });
});
