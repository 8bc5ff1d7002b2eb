// The `npm run bench:status` command: times `recover.sh --status` on a cluster that the Spock lab has recovered and kept.

import { parseArgs } from 'node:util';
import { type Cluster, hostOf, mustAnswer } from '../cluster.ts';
import { attempt } from '../machines.ts';
import { resumeState } from '../state.ts';
import { createEmptyDatabase, createWritesTable } from './databases.ts';
import { loadCluster } from './kept.ts';
import { deliverBundle } from './recovery.ts';

const usage = `usage: npm run bench:status -- [--small N] [--rounds N] DB[,DB]...
  DB[,DB]     verify only these databases. small stands for all the small ones
  --small N   first add databases of two nodes and one table, until there are small1 to smallN
  --rounds N  how often to time each (default 3)
First run npm run lab:spock -- --keep SHAPE. PLAN_LAB_COMPILER chooses another build.`;

const directory = '/root/status';

async function listDatabaseIds(cluster: Cluster): Promise<readonly string[]> {
  const answer = await mustAnswer(
    cluster,
    hostOf(cluster, 'host-1'),
    'GET',
    '/v1/databases',
    [200],
  );
  return (answer as { databases: { id: string }[] }).databases.map(({ id }) => id);
}

async function addSmallDatabase(cluster: Cluster, number: number): Promise<void> {
  const id = `small${number}`;
  if ((await listDatabaseIds(cluster)).includes(id)) return;
  const nodeOn = (n: number) => ({ name: `n${n}`, port: 5500 + number, host_ids: [`host-${n}`] });
  await createEmptyDatabase(cluster, { id, nodes: [1, 2].map(nodeOn) });
  await createWritesTable(cluster, nodeOn(1));
}

/** Fails unless every chosen database gets a verdict, so that no early exit counts. */
async function timeStatus(cluster: Cluster, host: string, choice: string): Promise<number> {
  const ids = await listDatabaseIds(cluster);
  const chosen = choice === 'small' ? ids.filter((id) => id.startsWith(choice)) : choice.split(',');
  const others = ids.filter((id) => !chosen.includes(id));
  const options = others.length > 0 ? ['--skip-verification', others.join()] : [];
  const argv = ['bash', `${directory}/recover.sh`, '--status', ...options];
  const began = performance.now();
  const { stderr } = await attempt(hostOf(cluster, host).machine, argv, { timeout: 900 });
  if (!chosen.every((id) => new RegExp(` ${id} +(ok|REPAIR) `, 'u').test(stderr)))
    throw new Error(stderr);
  return (performance.now() - began) / 1000;
}

const { values, positionals } = parseArgs({
  options: { small: { type: 'string', default: '0' }, rounds: { type: 'string', default: '3' } },
  allowPositionals: true,
});
const state = await resumeState('spock');
const veteran = state && (await loadCluster(state));
const recoveryHost = veteran?.recoveryHosts.at(-1);
if (!veteran || recoveryHost === undefined || positionals.length === 0) {
  console.error(usage);
  process.exit(2);
}

const { cluster } = veteran;
// Two at a time: more would starve each other on a small machine.
const numbers = Array.from({ length: Number(values.small) }, (_, index) => index + 1);
while (numbers.length > 0)
  await Promise.all(numbers.splice(0, 2).map((number) => addSmallDatabase(cluster, number)));
await deliverBundle(cluster, directory);
for (const choice of positionals) {
  const times = [];
  for (let round = 0; round < Number(values.rounds); round++)
    times.push((await timeStatus(cluster, recoveryHost, choice)).toFixed(1));
  console.log(`${choice}: ${times.join(', ')} s`);
}
process.exit(0); // the kept machines must not keep this process alive
