// Recoveries of a real Control Plane with real Spock databases. They exist only if there is a Postgres image.

import assert from 'node:assert/strict';
import { type Cluster, hostOf, stackFile } from '../cluster.ts';
import { findTable } from '../database-table.ts';
import { carry, compileHealthyBundle, readRecoveryLog } from '../operator.ts';
import type { Outcome, Scenario, Stage } from '../stage.ts';
import { createSpockCluster } from './cluster.ts';
import type { Database } from './databases.ts';
import { startIncident } from './incident.ts';
import { examineDatabase } from './oracle.ts';
import { createDatabase, ordinaryLoad } from './ordinary.ts';
import { promotions } from './promotions.ts';
import { replacements } from './replace.ts';
import { type Situation, situations } from './situations.ts';
import { measureTaskTime } from './task-time.ts';
import { compareVerdicts } from './verdict.ts';
import { plainLoad } from './writer.ts';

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
        generation: '1.0',
        extra: true,
        run: (stage) => runSituation(stage, situation),
      }));

async function runSituation(stage: Stage, situation: Situation): Promise<Outcome> {
  const { databases = usualDatabases } = situation;
  const cluster = await createSpockCluster(stage);
  await Promise.all(databases.map((database) => createDatabase(cluster, database)));
  return playSituation(stage, cluster, { ...situation, databases }, 'ordinary');
}

/**
 * Takes a cluster that has the situation's databases through its incident, under continuous writes.
 * Those with the ordinary schema are then judged by the oracle too.
 */
export async function playSituation(
  stage: Stage,
  cluster: Cluster,
  situation: Situation & Required<Pick<Situation, 'databases'>>,
  schema: 'plain' | 'ordinary' = 'plain',
): Promise<Outcome> {
  const { databases } = situation;
  const bundle = await compileHealthyBundle(cluster, { stackFile });
  for (const host of cluster.hosts) await carry(bundle, host);
  const load = schema === 'plain' ? plainLoad : ordinaryLoad;
  const site = { stage, cluster, bundle, databases, load, directory: '/root/recovery' };
  const incident = await startIncident(site, situation.name);
  await situation.run(incident).finally(incident.pauseWrites);
  const { commands } = incident;
  const seconds = (Date.now() - (commands[0]?.at ?? Number.NaN)) / 1000;
  const results = await incident.measure();
  const report = commands.findLast(({ output }) => findTable(output).length > 0)?.output ?? '';
  const verdicts = [];
  // A rollback ends without a table.
  for (const database of schema === 'ordinary' && report !== '' ? databases : []) {
    verdicts.push(compareVerdicts(database.id, report, await examineDatabase(cluster, database)));
  }
  const table = verdicts.length > 0 ? verdicts.flatMap(({ lines }) => lines) : findTable(report);
  const scriptTime = commands.reduce((sum, command) => sum + command.seconds, 0);
  const taskTime = measureTaskTime(await readRecoveryLog(hostOf(cluster, 'host-1')));
  const time = `${scriptTime.toFixed(0)} s in ${commands.length} commands, of which ${taskTime} s in the Control Plane's tasks`;
  const proofs = [...results.map(({ text }) => text), ...table, time];
  // Replication is asynchronous, so a lost disk can take its last commit with it.
  const tolerated = cluster.hosts.filter(({ machine }) => machine.power.disks > 1).length;
  const behind = results.filter(({ missing }) => missing > tolerated).map(({ label }) => label);
  assert.deepEqual(behind, situation.behind ?? [], proofs.join('\n'));
  assert.ok(
    verdicts.every(({ agrees }) => agrees),
    proofs.join('\n'),
  );
  const logIns = commands.filter(({ host }, index) => host !== commands[index - 1]?.host).length;
  return { seconds, logIns, scriptRuns: commands.length, proofs };
}
