// Plays one drawn incident: builds its cluster, lives through its history, recovers from its loss, and judges the result.

import { setTimeout as sleep } from 'node:timers/promises';
import { type Incident, startIncident } from '../spock/incident.ts';
import { ordinaryLoad } from '../spock/ordinary.ts';
import { directory } from '../spock/recovery.ts';
import type { Stage } from '../stage.ts';
import type { State } from '../state.ts';
import { hasStartedInstance, listDatabasesUpdatedByOwner } from './advice.ts';
import {
  type Draw,
  describeEvent,
  type Event,
  type Loss,
  listHostsWith,
  listInstances,
  nameInstance,
  predictDatabases,
} from './draw.ts';
import {
  backUpDatabases,
  createDatabases,
  failOver,
  failUpdate,
  stopInstance,
  waitForReplicas,
} from './history.ts';
import { type Judgement, judge } from './judge.ts';
import { createAccess, recover, strike } from './loss.ts';
import { readSpecs, readStartTimes } from './observe.ts';
import type { Installation, Platform } from './platforms.ts';
import { findSideEffects } from './side-effects.ts';

/** Recovers from the loss, and returns the screen of effects that it has seen. */
export type Operator = typeof recover;

type Scene = { readonly stage: Stage; readonly installation: Installation; readonly draw: Draw };

/** After a host has returned without any script, Patroni and Spock need this long to catch up by themselves. */
const secondsToSettle = 45;

function requireBinary(variable: string): string {
  const binary = process.env[variable];
  if (binary === undefined) throw new Error(`this incident needs ${variable}`);
  return binary;
}

export async function playDraw(
  platform: Platform,
  state: State,
  { name, note }: Pick<Stage, 'name' | 'note'>,
  draw: Draw,
  operator: Operator,
): Promise<Judgement> {
  const isOld = draw.history.some(({ kind }) => kind === 'upgrade');
  const binary = requireBinary(isOld ? 'PLAN_LAB_OLD_CONTROL_PLANE' : 'PLAN_LAB_CONTROL_PLANE');
  const installation = await platform.install(state, { name, note }, draw, binary);
  const { network, controlPlane } = installation.cluster;
  const scene = { stage: { name, note, network, controlPlane }, installation, draw };
  note('creating the databases');
  await createDatabases(installation, draw.databases, isOld);
  const destroyed = listHostsWith(draw.loss, 'replaced', 'retired');
  const restorable = draw.databases.filter(
    (database) =>
      database.hasRepository &&
      listInstances([database]).every(({ host }) => destroyed.includes(host)),
  );
  await backUpDatabases(installation.cluster, restorable);
  for (const event of draw.history) {
    note(`history: ${describeEvent(event)}`);
    await liveThrough(scene, event);
  }
  const incident = await openIncident(scene, draw.loss, 'transcript', ordinaryLoad);
  return playLoss(platform, incident, draw, operator).finally(incident.pauseWrites);
}

async function liveThrough(scene: Scene, event: Event): Promise<void> {
  const { installation, draw } = scene;
  const { cluster } = installation;
  switch (event.kind) {
    case 'upgrade':
      return installation.upgrade(requireBinary('PLAN_LAB_CONTROL_PLANE'));
    case 'failover':
      return failOver(cluster, draw.databases, event.instance);
    case 'stop':
      return stopInstance(cluster, draw.databases, event.instance);
    case 'failed update':
      for (const database of draw.databases.filter(({ id }) => id === event.database))
        await failUpdate(installation, database);
      return;
    case 'recovery': {
      const incident = await openIncident(scene, event.loss, 'earlier-recovery', null);
      await strike(incident, event.loss);
      await recover(incident, event.loss);
      return waitForReplicas(cluster, draw.databases);
    }
  }
}

/** Delivers the bundle, and starts the load on every node that has a running instance. */
async function openIncident(
  { stage, installation, draw }: Scene,
  loss: Loss,
  name: string,
  load: string | null,
): Promise<Incident> {
  const { cluster } = installation;
  const running = await readStartTimes(cluster, draw.databases);
  const databases = draw.databases.map(({ id, nodes }) => ({
    id,
    nodes: nodes.filter(({ name: node, host_ids }) =>
      host_ids.some((host) => running.has(nameInstance({ database: id, node, host }))),
    ),
  }));
  const bundle = await installation.deliverBundle();
  const access = createAccess(installation, bundle, loss);
  return startIncident({ stage, cluster, bundle, databases, load, directory, access }, name);
}

async function playLoss(
  platform: Platform,
  incident: Incident,
  draw: Draw,
  operator: Operator,
): Promise<Judgement> {
  const { cluster, commands } = incident;
  const { loss, databases, history } = draw;
  const specs = await readSpecs(cluster, loss.recoveryHost);
  const lostAt = await strike(incident, loss);
  // Without quorum, Patroni restarts a primary as a standby. That has happened by now, and is not the scripts' doing.
  const before = { specs, startTimes: await readStartTimes(cluster, databases) };
  const screen = await operator(incident, loss);
  if (commands.at(-1)?.command === 'bash triage.sh') await sleep(secondsToSettle * 1000);
  await incident.pauseWrites();
  const after = {
    specs: await readSpecs(cluster, loss.recoveryHost),
    startTimes: await readStartTimes(cluster, predictDatabases(draw)),
  };
  // The API does not disable the unit of an instance that it stops, so systemd starts that instance at the next boot.
  const stopped = history
    .flatMap((event) =>
      event.kind === 'stop' && !hasStartedInstance(commands) ? [event.instance] : [],
    )
    .filter(
      ({ host }) =>
        loss.fates[host] === undefined ||
        (loss.fates[host] === 'returns' && platform.name === 'swarm'),
    );
  const updated = listDatabasesUpdatedByOwner(commands);
  const sideEffects = findSideEffects(draw, { before, after, stopped, updated, screen });
  for (const text of sideEffects) await incident.record(`oracle  | ${text}`);
  const { verdicts, faults } = await judge(
    incident,
    draw,
    lostAt,
    new Set(after.startTimes.keys()),
  );
  return { verdicts, faults: [...sideEffects, ...faults] };
}
