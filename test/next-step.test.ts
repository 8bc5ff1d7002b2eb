// @module-tag slow

// Enumerates the states of a cluster of three servers and a client host, and follows recover.sh's advice from each host.

import { expect, test } from 'vitest';
import type * as z from 'zod';
import { $ } from 'zx';
import { parseInventory } from '../compiler/inventory/parse.ts';
import { buildPlan } from '../compiler/plan/build.ts';
import { getScriptPath, jobs } from '../compiler/plan/jobs.ts';
import { recoveryStateSchema } from '../compiler/plan/recovery-state.ts';

type State = z.infer<typeof recoveryStateSchema>;
type Step = {
  readonly action: string;
  readonly script: Pick<State['scripts'][number], 'role' | 'host' | 'target'> | null;
};

/** What has become of a host. `swapped` is a new machine under a name that the cluster still lists. */
const serverFates = ['up', 'off', 'away', 'given up', 'swapped', 'removed', 'retired'] as const;
const clientFates = ['up', 'away', 'given up', 'swapped', 'removed', 'cleared', 'retired'] as const;
type Fate = (typeof serverFates | typeof clientFates)[number];

/** How far the incident has come, and what its database needs. */
const situations = [
  ['open', 'nothing'],
  ['open', 'instances'],
  ['open', 'a primary'],
  ['checked', 'nothing'],
  ['verified', 'nothing'],
  ['verified', 'instances'],
  ['verified', 'a decision'],
] as const;

interface World {
  readonly fates: Readonly<Record<string, Fate>>;
  readonly situation: (typeof situations)[number];
  readonly isUnattended: boolean;
}

/** A command that the operator types. */
interface Visit {
  readonly world: World;
  readonly host: string;
  readonly options: Readonly<Record<string, string>>;
}

const worlds = serverFates.flatMap((second) =>
  serverFates.slice(serverFates.indexOf(second)).flatMap((third) =>
    clientFates.flatMap((client) =>
      situations.flatMap((situation) =>
        [true, false].map(
          (isUnattended): World => ({
            fates: { 'host-1': 'up', 'host-2': second, 'host-3': third, 'host-4': client },
            situation,
            isUnattended,
          }),
        ),
      ),
    ),
  ),
);

function listScripts(): State['scripts'] {
  const hosts = [1, 2, 3, 4].map((number) => ({
    id: `host-${number}`,
    addresses: [`192.0.2.${number}`],
    mode: number < 4 ? 'server' : 'client',
  }));
  const inventory = JSON.stringify({ cluster: 'acme', orchestrator: 'swarm', hosts });
  const parsed = parseInventory(inventory, 'inventory.json');
  if (!parsed.ok) throw new Error('the inventory is not valid');
  return buildPlan(parsed.inventory)
    .steps.filter(({ target }) => target !== 'host-1')
    .map(({ role, when, ...step }) => {
      const target = step.target ?? 'host-1';
      const host = jobs[role].runsOn === 'target' ? target : 'host-1';
      return { path: getScriptPath(role, host), role, host, target, is_planned: when === 'always' };
    });
}

const scripts = listScripts();

/** The document that recover.sh builds on a visit, once host-1 has restored quorum. */
function observe({ world: { fates, situation, isUnattended }, host, options }: Visit): State {
  const hasLogin = !['swapped', 'removed', 'cleared'].includes(fates[host] ?? '');
  const [stage, need] = hasLogin ? situation : (['none', 'nothing'] as const);
  const membershipOf = {
    up: 'member',
    off: 'member',
    away: 'absent',
    'given up': 'absent',
    swapped: 'absent',
    removed: 'removed',
    cleared: 'removed',
    retired: hasLogin ? 'retired' : 'removed',
  } as const;
  const hosts = Object.entries(fates).map(([id, fate]): State['hosts'][number] => {
    const isNamed = options['--replace']?.includes(id) ?? false;
    return {
      id,
      is_server: id !== 'host-4',
      membership: membershipOf[fate],
      is_down: fate === 'off' || membershipOf[fate] === 'absent',
      decision: isNamed || (fate === 'given up' && hasLogin) ? 'replace' : null,
      is_removal_confirmed: isNamed,
      is_cleared: fate === 'cleared',
      ...{
        runs_old_cluster: false,
        needs_restart: false,
        lacks_timers: false,
        has_quarantine: false,
      },
    };
  });
  return {
    host,
    recovery_host: 'host-1',
    incident: {
      id: hasLogin ? 'acme-1' : null,
      stage,
      is_verified: stage === 'verified' && need !== 'instances',
      undecided: need === 'a decision' ? ['app'] : [],
    },
    cluster: { api: 'up', etcd: hasLogin ? 'read' : 'unasked', voters: [], absent_voters: [] },
    machine: {
      credentials: hasLogin ? 'intact' : 'none',
      finished_phases: host === 'host-1' ? ['prepare', 'restore', 'rewrite', 'start'] : [],
      ...{ is_join_unfinished: false, needs_new_cluster: false },
    },
    databases: {
      held: need === 'a primary' ? ['app:n1'] : [],
      beyond_recovery_host: [],
      unrestored: hasLogin ? [] : null,
      lack_instances: need === 'instances' ? 'yes' : 'no',
    },
    ...{ hosts, scripts, nodes: [], findings: [], repairs: null },
    run: {
      options: { ...options, ...(isUnattended && { '--yes': 'yes' }) },
      has_requests: Object.keys(options).length > 0,
      ...{ position: 0, has_applied: false, has_tried_set_up: false, has_left_databases: false },
      ...{ has_verified_here: false, postponed: null, failure: null },
    },
  };
}

/** Plays each run up to its first script with work, or its end. The script that starts the clients never has work. */
async function play(visits: readonly Visit[]): Promise<readonly Step[]> {
  if (visits.length === 0) return []; // zx would not close an empty input
  const program = `include "next-step";
    def play: next_step as $step
      | if $step.action == "run" and ($step.script | .role == "clients" or (.is_pending | not))
        then .run.position = $step.position | play else $step | {action, script} end;
    play`;
  const input = visits.map((visit) => JSON.stringify(observe(visit))).join('\n');
  const steps = await $({
    input,
  })`jq -c -L templates/functions/23-next-step -L templates/functions/23-next-step/swarm ${program}`.lines();
  return steps.map((line) => JSON.parse(line));
}

/** The command that recover.sh prints for a hand-over. */
function follow({ world, host: here }: Visit, { role, host, target }: NonNullable<Step['script']>) {
  const lost = Object.keys(world.fates).filter(
    (id) => world.fates[id] === 'given up' || (id === here && world.fates[id] === 'swapped'),
  );
  const confirms = lost.length > 0 && (world.isUnattended || lost.includes(here));
  const options = {
    ...(host === 'host-1' && confirms && { '--replace': lost.join() }),
    ...(role === 'client-join' && { '--join': target }),
  };
  return { world, host, options };
}

/** Returns what is wrong with the end of a run, if anything. */
function findFault({ fates, situation: [stage, need] }: World, { action, script }: Step) {
  // A member that is merely down is left to the check of every host's health, which comes before the word "finished".
  const isMerelyDown = (id: string, fate: Fate) =>
    fate === 'off' || (id === 'host-4' && ['away', 'swapped'].includes(fate));
  const isWhole = Object.entries(fates).every(
    ([id, fate]) => ['up', 'retired'].includes(fate) || isMerelyDown(id, fate),
  );
  if (action === 'hand-over' && ['retired', 'given up'].includes(fates[script?.host ?? ''] ?? ''))
    return 'it sends the operator to a host that will not return';
  if (action === 'finished' && !(isWhole && stage === 'verified' && need === 'nothing'))
    return 'it says finished too early';
  if (action === 'no-primary') return need === 'a primary' ? undefined : 'no node is held';
  return ['run', 'hand-over', 'finished'].includes(action) ? undefined : `it ends with ${action}`;
}

test('from every host in every state, the advice leads to work or to a true end within three log-ins', async () => {
  let trails = worlds.flatMap((world) =>
    Object.keys(world.fates)
      .filter((host) => !['retired', 'given up'].includes(world.fates[host] ?? ''))
      .map((host) => ({ visit: { world, host, options: {} } as Visit, path: host })),
  );
  expect(trails.length).toBeGreaterThan(8000);
  recoveryStateSchema.parse(observe(trails[0]?.visit ?? expect.fail()));

  const faults: string[] = [];
  const known = new Map<string, Step>();
  const keyOf = ({ visit }: { visit: Visit }) => JSON.stringify(visit);
  for (let logIn = 1; logIn <= 3; logIn++) {
    const unknown = [...new Map(trails.map((trail) => [keyOf(trail), trail.visit]))].filter(
      ([key]) => !known.has(key),
    );
    const steps = await play(unknown.map(([, visit]) => visit));
    for (const [index, [key]] of unknown.entries()) known.set(key, steps[index] ?? expect.fail());

    trails = trails.flatMap(({ visit, path }) => {
      const step = known.get(keyOf({ visit })) ?? expect.fail();
      const fault = findFault(visit.world, step);
      if (fault !== undefined) faults.push(`${JSON.stringify(visit.world)} ${path}: ${fault}`);
      if (step.action !== 'hand-over' || step.script === null) return [];
      // Powering a client host on is enough to bring it back.
      if (step.script.host === 'host-4' && visit.world.fates['host-4'] === 'away') return [];
      return { visit: follow(visit, step.script), path: `${path} ${step.script.role}` };
    });
  }
  const circles = trails.map(({ visit, path }) => `${JSON.stringify(visit.world)} ${path}: no end`);
  expect([...faults, ...circles].slice(0, 10)).toEqual([]);
});
