// The recoveries that the sweep plays, and their variations.

import { execFileSync } from 'node:child_process';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import type { HostOutcome } from '../../../compiler/drill/incident.ts';
import { offsiteBackup, sharedDirectory } from '../incident.ts';
import type { Scenario } from '../scenario.ts';

/** Runs the first script whose command line matches, in its world after a change. */
interface Variation {
  readonly name: string;
  readonly script: RegExp;
  readonly change: string;
  /** What it must print without a fault, or else the variation would prove nothing. */
  readonly expected: RegExp;
  /** A command that runs first, and in which no fault strikes. */
  readonly preparation?: (words: readonly string[]) => string;
  readonly editWords?: (words: readonly string[]) => readonly string[];
  /** Whether the right answer is a refusal, a hold or a bad verdict, which a failed read could turn into good news. */
  readonly isBadNews: boolean;
}

export interface World {
  readonly name: string;
  readonly scenario: Scenario;
  readonly variations: readonly Variation[];
}

/** host-1 survives. The primary of a node is on host-2, and its replica on host-1. */
function createScenario(
  outcome: HostOutcome,
  traits: Partial<Scenario>,
  hasClient = false,
): Scenario {
  return {
    seed: 0,
    isHesitant: false,
    orchestrator: 'swarm',
    hosts: [
      { id: 'host-1', mode: 'server', outcome: 'alive' },
      { id: 'host-2', mode: 'server', outcome },
      { id: 'host-3', mode: 'server', outcome },
      ...(hasClient ? [{ id: 'client-1', mode: 'client', outcome: 'alive' } as const] : []),
    ],
    firstHost: 'host-1',
    condition: 'running',
    declaresFates: false,
    formsOldQuorum: false,
    hasStartGuard: false,
    hasDatabase: true,
    hasRepository: outcome === 'replaced',
    replica: { hosts: ['host-2', 'host-1'], history: 'unsent', isOperatorImpatient: false },
    rejoin: 'evidence',
    site: { 'swarm-delay': '1' },
    faults: [],
    ...traits,
  };
}

const quorumIsBack: Variation = {
  name: 'quorum is back',
  script: /1-prepare/u,
  change: 'switched_on host-2; switched_on host-3; tick 60',
  expected: /has a leader|can elect a leader/u,
  isBadNews: true,
};

const slotsAreLost: Variation = {
  name: 'slots are lost',
  script: /8-verify/u,
  change: 'put host/host-3/no-slots yes',
  expected: /^app +BROKEN/mu,
  isBadNews: true,
};

const hostIsRunning: Variation = {
  name: 'the host to remove is running',
  script: /5-remove.*--target host-2/u,
  change: 'put host/host-2/power on; put host/host-2/mute yes; put host/host-2/cp serving',
  expected: /host-2 is (still listening|running)/u,
  isBadNews: true,
};

const key = execFileSync('age-keygen', { encoding: 'utf8', stdio: ['ignore', 'pipe', 'ignore'] });
const [recipient = ''] = /age1\w+/u.exec(key) ?? [];
const keyFile = join(sharedDirectory, 'backup.key');
writeFileSync(keyFile, key);

const archiveIsEncoded: Variation = {
  name: 'the archive is compressed and encrypted',
  script: /1-prepare(?=.*--from)(?=.*--fenced)(?=.*--apply)/u,
  change: `gzip <${offsiteBackup} | age -r ${recipient} >"$WORLD/disk/host-1/root/backup"`,
  editWords: (words) =>
    words.flatMap((word) =>
      word === offsiteBackup ? ['/root/backup', '--identity', keyFile] : word,
    ),
  expected: /^Done\./mu,
  isBadNews: false,
};

const savePlan = ([script]: readonly string[]) =>
  `${script} --save-plan /root/restore-plan.json --no-partition`;
const applyPlan = ([script]: readonly string[]) =>
  `${script} --yes --plan /root/restore-plan.json --fenced host-2,host-3`;
const savedPlan = {
  script: /recover\.sh/u,
  change: ':',
  expected: /^Promoting /mu,
  isBadNews: true,
};

/** A fault strikes where its site is first reached. For a site of the check, that is while the plan is being made. */
const faultWhileChecking: Variation = {
  ...savedPlan,
  name: 'a plan is saved and applied',
  // Only status 3 means that a plan was saved. A rerun after phase 4 saves none, and ends with its own status.
  editWords: (words) =>
    `${savePlan(words)} ; saved=$? ; test $saved != 3 || { bash ${applyPlan(words)} ; saved=$? ; } ; : >/root/restore-plan.json ; exit $saved`.split(
      ' ',
    ),
};

const faultWhileApplying: Variation = {
  ...savedPlan,
  name: 'a saved plan is applied',
  preparation: (words) => `bash ${savePlan(words)}`,
  editWords: (words) => applyPlan(words).split(' '),
};

/** Every host gets a new address. */
function moveHosts(scenario: Scenario): Scenario {
  const hosts = scenario.hosts.map((host, index) => ({
    ...host,
    newAddress: `10.0.7.${index + 1}`,
  }));
  return { ...scenario, hosts, seed: 2 }; // that seed gives the hosts IPv4 addresses instead of names
}

/** The operator kills phase 4, rolls back, and starts over. */
const rollback = { kind: 'undo', change: 48, target: 'host-1', seconds: 0 } as const;

/** Backups are scheduled, encrypted and rehearsed before the incident. */
const routine: Partial<Scenario> = {
  before: { recipients: [recipient], rsync: 'backup@192.0.2.9:acme/', keep: 1 },
  precautions: ['backup', 'backup', `rehearse --identity ${keyFile}`],
};

export const worlds: readonly World[] = [
  {
    name: 'swarm-return',
    scenario: createScenario('returning', {}, true),
    variations: [quorumIsBack, slotsAreLost],
  },
  {
    name: 'saved-plan',
    scenario: createScenario('returning', {}),
    variations: [faultWhileChecking, faultWhileApplying],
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
        script: /promote\.sh.*--host host-1/u,
        change: ':',
        expected: /app:n1 stays read-only/u,
        isBadNews: true,
      },
      archiveIsEncoded,
    ],
  },
  {
    name: 'swarm-rollback',
    scenario: createScenario('returning', { ...routine, faults: [rollback] }),
    variations: [],
  },
  {
    name: 'systemd-rollback',
    scenario: createScenario('returning', {
      ...routine,
      orchestrator: 'systemd',
      hasStartGuard: true,
      faults: [rollback],
    }),
    variations: [],
  },
  {
    name: 'swarm-moved',
    scenario: moveHosts(createScenario('returning', {})),
    variations: [],
  },
  {
    name: 'systemd-moved',
    scenario: moveHosts(createScenario('returning', { orchestrator: 'systemd' })),
    variations: [],
  },
  {
    // Every disk is lost: a new machine creates a Swarm, and the database is restored from its repository.
    name: 'site',
    scenario: createScenario('replaced', { condition: 'new machine', replica: null }),
    variations: [],
  },
];
