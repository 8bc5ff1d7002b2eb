// Scenario 32: a host is replaced while quorum holds, first with 5 databases and then with 20. The stand-in's tasks
// take almost no time, so what is measured is the scripts' own overhead.

import assert from 'node:assert/strict';
import { handOverToken, hostOf, hostRecords, tokenFile } from '../cluster.ts';
import { createDatabase, hostsOfDatabase } from '../database-records.ts';
import { until } from '../machines.ts';
import { compileHealthyBundle, logIns, type Operator, sendOperator } from '../operator.ts';
import { runRecover } from '../recover-command.ts';
import { lose, prepare, replaceHost, type Scenario, type Stage, servers } from '../stage.ts';

const hosts = ['host-1', 'host-2', 'host-3'];

export const manyDatabases: Scenario = {
  name: '32',
  title: 'a host is replaced under 5 and under 20 databases: the overhead grows linearly',
  generation: '1.0',
  extra: true,
  long: true,
  standInOnly: true,
  run: async (stage) => {
    const { cluster } = await prepare(stage, servers(3));
    const operator = await sendOperator(cluster, await compileHealthyBundle(cluster), stage.name);
    const few = await timeReplacement(stage, operator, 5);
    const many = await timeReplacement(stage, operator, 20);
    const proof = `removing and re-adding took ${few.toFixed(1)} s with 5 databases, and ${many.toFixed(1)} s with 20`;
    assert(many <= 4 * few, proof);
    return {
      seconds: many,
      logIns: logIns(operator),
      scriptRuns: operator.runs.length,
      proofs: [proof],
    };
  },
};

/** Returns the seconds that the scripts took on the recovery host, without its wait for the lost one. */
async function timeReplacement(stage: Stage, operator: Operator, count: number): Promise<number> {
  const { cluster, bundle } = operator;
  const databases = Array.from({ length: count }, (_, index) => `db${index + 1}`);
  const missing = databases.filter((id) => !cluster.recordOnlyDatabases.has(id));
  for (const id of missing) await createDatabase(cluster, id, hosts);
  await lose(stage, cluster, ['host-3']);
  await replaceHost(stage, cluster, 'host-3', bundle);
  await until('the cluster to miss host-3', 90, async () => {
    const records = await hostRecords(cluster, hostOf(cluster, 'host-1'));
    return records?.some(({ status }) => status.state === 'unreachable') || null;
  });

  const removal = await runRecover(operator, 'host-1', ['--replace', 'host-3'], [0]);
  await handOverToken(cluster, 'host-1', 'host-3', 'manager');
  await runRecover(operator, 'host-3', ['--swarm-token-file', tokenFile], [0]);
  const addition = await runRecover(
    operator,
    'host-1',
    ['--writes-paused', '--source-node', 'n1'],
    [0],
  );
  assert.match(addition.output, /The recovery is finished/u);
  for (const id of databases) {
    assert.deepEqual(await hostsOfDatabase(cluster, hostOf(cluster, 'host-1'), id), hosts);
  }
  return removal.seconds + addition.seconds;
}
