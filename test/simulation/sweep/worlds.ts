// The recoveries that the sweep plays, and the variations in which the right answer is a refusal, a hold or a bad verdict.

import type { Fate } from '../../../compiler/drill/incident.ts';
import type { Scenario } from '../scenario.ts';

/** Runs the first script whose name matches, in its world after a change. */
interface Variation {
  readonly name: string;
  readonly script: RegExp;
  readonly change: string;
  /** What it must print without a fault, or else the variation would prove nothing. */
  readonly expected: RegExp;
}

export interface World {
  readonly name: string;
  readonly scenario: Scenario;
  readonly variations: readonly Variation[];
}

/** host-1 survives. The primary of a node is on host-2, and its replica on host-1. */
function createScenario(fate: Fate, traits: Partial<Scenario>, hasClient = false): Scenario {
  return {
    seed: 0,
    isHesitant: false,
    orchestrator: 'swarm',
    hosts: [
      { id: 'host-1', mode: 'server', fate: 'alive' },
      { id: 'host-2', mode: 'server', fate },
      { id: 'host-3', mode: 'server', fate },
      ...(hasClient ? [{ id: 'client-1', mode: 'client', fate: 'alive' } as const] : []),
    ],
    firstHost: 'host-1',
    condition: 'running',
    declaresFates: false,
    formsOldQuorum: false,
    hasStartGuard: false,
    hasDatabase: true,
    hasRepository: fate === 'replaced',
    replica: { hosts: ['host-2', 'host-1'], history: 'unsent', isOperatorImpatient: false },
    rejoin: 'evidence',
    site: { 'swarm-delay': '1' },
    faults: [],
    ...traits,
  };
}

const quorumIsBack: Variation = {
  name: 'quorum is back',
  script: /01-prepare/u,
  change: 'switched_on host-2; switched_on host-3; tick 60',
  expected: /has a leader|can elect a leader/u,
};

const slotsAreLost: Variation = {
  name: 'slots are lost',
  script: /verify-on/u,
  change: 'put host/host-3/no-slots yes',
  expected: /^app +BROKEN/mu,
};

const hostIsRunning: Variation = {
  name: 'the host to remove is running',
  script: /remove-host-2/u,
  change: 'put host/host-2/power on; put host/host-2/mute yes; put host/host-2/cp serving',
  expected: /host-2 is (still listening|running)/u,
};

export const worlds: readonly World[] = [
  {
    name: 'swarm-return',
    scenario: createScenario('returning', {}, true),
    variations: [quorumIsBack, slotsAreLost],
  },
  {
    name: 'swarm-destroyed',
    scenario: createScenario('replaced', {}),
    variations: [hostIsRunning],
  },
  {
    name: 'systemd-return',
    scenario: createScenario('returning', { orchestrator: 'systemd' }, true),
    variations: [],
  },
  {
    name: 'systemd-destroyed',
    scenario: createScenario('replaced', { orchestrator: 'systemd' }),
    variations: [],
  },
  {
    // Its data is refused, and its node is held until host-2 is back with the newer commits.
    name: 'backup',
    scenario: createScenario('returning', {
      condition: 'damaged',
      replica: {
        hosts: ['host-1', 'host-2'],
        history: 'failover after backup',
        isOperatorImpatient: false,
      },
    }),
    variations: [
      {
        name: 'the node stays held',
        script: /promote-on-host-1/u,
        change: ':',
        expected: /app:n1 stays read-only/u,
      },
    ],
  },
];
