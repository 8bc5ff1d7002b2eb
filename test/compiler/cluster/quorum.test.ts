import { describe, expect, test } from 'vitest';
import type { HostState } from '../../../compiler/cluster/hosts.ts';
import {
  assessQuorum,
  chooseRecoveryHost,
  chooseRecoveryHostForPlan,
  hasHostStates,
  quorumSize,
  type Voter,
} from '../../../compiler/cluster/quorum.ts';
import { fc } from '../../tools/property.ts';

/** Hosts named host-1, host-2 ... with these states; null is not declared. */
function servers(...states: readonly (HostState | null)[]): readonly Voter[] {
  return states.map((state, i) => ({ id: `host-${i + 1}`, mode: 'server', state }));
}

function client(id: string, state: HostState | null): Voter {
  return { id, mode: 'client', state };
}

describe('assessQuorum', () => {
  test.each([
    [
      'five servers, three lost',
      servers('alive', 'lost', 'gone', 'returning', 'alive'),
      'Quorum lost: 2 of 5 servers are up, 3 are required',
    ],
    [
      'five servers, two lost',
      servers('alive', 'alive', 'alive', 'lost', 'lost'),
      'Quorum intact: 3 of 5 servers are up, 3 are required',
    ],
    [
      'four servers, two lost: half is not enough',
      servers('alive', 'alive', 'lost', 'lost'),
      'Quorum lost: 2 of 4 servers are up, 3 are required',
    ],
    [
      'four servers, one lost',
      servers('alive', 'alive', 'alive', 'lost'),
      'Quorum intact: 3 of 4 servers are up, 3 are required',
    ],
    [
      'two servers, one lost',
      servers('alive', 'gone'),
      'Quorum lost: 1 of 2 servers is up, 2 are required',
    ],
    [
      'one server, replaced: total loss',
      servers('replaced'),
      'Quorum lost: 0 of 1 server are up, 1 is required',
    ],
    [
      'clients do not count',
      [...servers('alive', 'alive', 'alive'), client('c', 'gone')],
      'Quorum intact: 3 of 3 servers are up, 2 are required',
    ],
    [
      'nothing declared',
      servers(null, null, null),
      'No losses declared: 3 servers, 2 are required for quorum',
    ],
    [
      'nothing declared, even',
      servers(null, null, null, null),
      'No losses declared: 4 servers, 3 are required for quorum',
    ],
  ])('%s', (_, hosts, want) => {
    expect(assessQuorum({ hosts }).words).toBe(want);
  });

  test('names the hosts in natural order', () => {
    const hosts = [...servers('alive', 'lost', 'gone')].reverse();
    const far: Voter = { id: 'host-10', mode: 'server', state: 'returning' };
    expect(assessQuorum({ hosts: [far, ...hosts] })).toMatchObject({
      servers: ['host-1', 'host-2', 'host-3', 'host-10'],
      lost: ['host-2', 'host-3', 'host-10'],
      alive: ['host-1'],
      threshold: 3,
      verdict: 'lost',
    });
  });
});

describe('quorum arithmetic', () => {
  test('the threshold is the smallest majority', async () => {
    await fc.assert(
      fc.property(fc.integer({ min: 1, max: 10_000 }), (n) => {
        expect(quorumSize(n)).toBeGreaterThan(n / 2);
        expect(quorumSize(n) - 1).toBeLessThanOrEqual(n / 2);
      }),
    );
  });

  test('every server is lost or alive, and quorum is lost exactly when too few are alive', async () => {
    const state = fc.constantFrom<HostState>('alive', 'returning', 'replaced', 'gone', 'lost');
    await fc.assert(
      fc.property(fc.array(state, { minLength: 1, maxLength: 9 }), (states) => {
        const { lost, alive, servers: all, verdict } = assessQuorum({ hosts: servers(...states) });
        expect([...lost, ...alive].sort()).toEqual([...all].sort());
        const survivors = states.filter((each) => each === 'alive').length;
        expect(verdict).toBe(survivors * 2 > states.length ? 'kept' : 'lost');
      }),
    );
  });
});

describe('chooseRecovery', () => {
  const none = { host: null };
  test.each([
    ['the first alive', servers('lost', 'alive', 'alive'), none, 'host-2'],
    ['before replaced ones', servers('replaced', 'alive', 'gone'), none, 'host-2'],
    [
      'a replaced one where none is alive',
      servers('gone', 'replaced', 'returning'),
      none,
      'host-2',
    ],
    ['nobody', servers('gone', 'lost', 'returning'), none, undefined],
    ['the named one', servers('alive', 'alive', 'lost', 'lost'), { host: 'host-2' }, 'host-2'],
    ['never a client', [client('a', 'alive'), ...servers('alive', 'lost')], none, 'host-1'],
  ])('%s', (_, hosts, recovery, want) => {
    expect(chooseRecoveryHost({ hosts, recovery })?.host).toBe(want);
  });

  test.each([
    ['named', servers('alive', 'lost', 'lost'), { host: 'host-1' }, /^named in the inventory$/u],
    [
      'named',
      servers('alive', 'lost', 'lost'),
      { host: 'host-1', because: 'it holds the most' },
      /^it holds the most$/u,
    ],
    ['only', servers('alive', 'lost', 'lost'), none, /^the only surviving server host$/u],
    [
      'order',
      servers('alive', 'alive', 'lost', 'lost', 'lost'),
      none,
      /^the first .* by id; run triage\.sh/u,
    ],
    ['replaced', servers('gone', 'replaced'), none, /replacement machine/u],
  ])('explains the choice: %s', (chosen, hosts, recovery, because) => {
    const choice = chooseRecoveryHost({ hosts, recovery });
    expect(choice?.chosen).toBe(chosen);
    expect(choice?.because).toMatch(because);
  });
});

test('a state on any host declares an incident', () => {
  expect(hasHostStates({ hosts: servers(null, null) })).toBe(false);
  expect(hasHostStates({ hosts: servers(null, 'alive') })).toBe(true);
});

describe('chooseRecoveryHostForPlan', () => {
  const choose = (hosts: readonly Voter[], host: string | null) =>
    chooseRecoveryHostForPlan({ hosts, recovery: { host } });

  test('before an incident: any server, or the one named', () => {
    const hosts = [client('host-0', null), ...servers(null, null, null)];
    expect(choose(hosts, null)).toMatchObject({ host: null, chosen: 'each' });
    expect(choose(hosts, 'host-2')?.host).toBe('host-2');
  });

  test('during an incident: the chosen host, if any', () => {
    expect(choose(servers('lost', 'alive', 'lost'), null)?.host).toBe('host-2');
    expect(choose(servers('lost', 'lost', 'lost'), null)).toBeNull();
  });
});
