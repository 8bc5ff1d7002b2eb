// Recoveries of a real Control Plane with real Spock databases. They exist only if there is a Postgres image.

import assert from 'node:assert/strict';
import { type Cluster, hostOf, stackFile } from '../cluster.ts';
import { findTable } from '../database-table.ts';
import { carry, compileHealthyBundle, readRecoveryLog } from '../operator.ts';
import type { Outcome, Scenario, Stage } from '../stage.ts';
import { createSpockCluster } from './cluster.ts';
import { createDatabase, type Database } from './databases.ts';
import { startIncident } from './incident.ts';
import { promotions } from './promotions.ts';
import { replacements } from './replace.ts';
import { type Situation, situations } from './situations.ts';
import { measureTaskTime } from './task-time.ts';

const usualDatabases: readonly Database[] = [
  {
    id: 'db1',
    nodes: [1, 2, 3].map((n) => ({ name: `n${n}`, port: 5432, host_ids: [`host-${n}`] })),
  },
  { id: 'db2', nodes: [{ name: 'n1', port: 5433, host_ids: ['host-1', 'host-3'] }] },
];

export const spockScenarios: readonly Scenario[] =
  process.env.PLAN_LAB_POSTGRES_IMAGE === undefined
    ? []
    : [...situations, ...promotions, ...replacements].map((situation) => ({
        name: `40-${situation.name}`,
        title: `Spock databases under continuous writes: ${situation.name}`,
        generation: '0.9',
        extra: true,
        run: (stage) => runSituation(stage, situation),
      }));

async function runSituation(stage: Stage, situation: Situation): Promise<Outcome> {
  const { databases = usualDatabases } = situation;
  const cluster = await createSpockCluster(stage);
  await Promise.all(databases.map((database) => createDatabase(cluster, database)));
  return playSituation(stage, cluster, { ...situation, databases });
}

/** Takes a cluster that has the situation's databases through its incident, under continuous writes. */
export async function playSituation(
  stage: Stage,
  cluster: Cluster,
  situation: Situation & Required<Pick<Situation, 'databases'>>,
): Promise<Outcome> {
  const { databases } = situation;
  const bundle = await compileHealthyBundle(cluster, { stackFile });
  for (const host of cluster.hosts) await carry(bundle, host);
  const incident = await startIncident({ stage, cluster, bundle, databases }, situation.name);
  await situation.run(incident).finally(incident.pauseWrites);
  const { commands } = incident;
  const seconds = (Date.now() - (commands[0]?.at ?? Number.NaN)) / 1000;
  const results = await incident.measure();
  const table = commands
    .map(({ output }) => findTable(output))
    .findLast((lines) => lines.length > 0);
  const scriptTime = commands.reduce((sum, command) => sum + command.seconds, 0);
  const taskTime = measureTaskTime(await readRecoveryLog(hostOf(cluster, 'host-1')));
  const time = `${scriptTime.toFixed(0)} s in ${commands.length} commands, of which ${taskTime} s in the Control Plane's tasks`;
  const proofs = [...results.map(({ text }) => text), ...(table ?? []), time];
  // Replication is asynchronous, so a lost disk can take its last commit with it.
  const tolerated = cluster.hosts.filter(({ machine }) => machine.power.disks > 1).length;
  const behind = results.filter(({ missing }) => missing > tolerated).map(({ label }) => label);
  assert.deepEqual(behind, situation.behind ?? [], proofs.join('\n'));
  const logIns = commands.filter(({ host }, index) => host !== commands[index - 1]?.host).length;
  return { seconds, logIns, scriptRuns: commands.length, proofs };
}
