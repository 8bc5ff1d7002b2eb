// Scenarios 24, 25 and 26: reported situations in which a recovery did harm or gave wrong advice.

import { copyFile, rm, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import {
  etcdctl,
  handOverToken,
  hostOf,
  mustAnswer,
  stackFile,
  stackFileOf,
  tokenFile,
  writeKnown,
} from '../cluster.ts';
import { attempt, rootOf, run } from '../machines.ts';
import {
  changesOf,
  compileBundle,
  inventoryOf,
  runScript,
  scriptOf,
  sendOperator,
} from '../operator.ts';
import {
  lose,
  type Outcome,
  prepare,
  type Recovered,
  recover,
  returnHosts,
  type Scenario,
  type Stage,
  servers,
  twoOfThree,
} from '../stage.ts';

export const reported: readonly Scenario[] = [
  {
    name: '24',
    title: 'a healthy cluster on other ports than its inventory says: nothing is touched',
    generation: '1.0',
    extra: true,
    run: otherPorts,
  },
  {
    name: '25',
    title: 'a power cut left a database that is older than the newest raft snapshot',
    generation: '1.0',
    extra: true,
    run: olderDatabase,
  },
  {
    name: '26',
    title: 'the survivor has left its Swarm: a new one from the stack file, with its current data',
    generation: '1.0',
    extra: true,
    run: newSwarm,
  },
];

/** Nothing answers where the inventory says, and an operator confirms that the others are off. */
async function otherPorts(stage: Stage): Promise<Outcome> {
  const ports = { api: 3100, etcdClient: 12379, etcdPeer: 12380 };
  const specs = servers(3).map((spec) => ({ ...spec, ports }));
  const { cluster } = await prepare(stage, specs);
  const noted = { api: 3000, etcdClient: 2379, etcdPeer: 2380 };
  const hosts = cluster.hosts.map((host) => ({ ...host, ports: noted }));
  const bundle = await compileBundle(
    cluster,
    inventoryOf({ ...cluster, hosts }, {}, {}),
    'ports',
    'host-1',
  );
  const operator = await sendOperator(cluster, bundle, stage.name);
  const { machine } = hostOf(cluster, 'host-1');
  const triage = await attempt(machine, ['bash', `${operator.carried}/triage.sh`]);
  if (triage.status === 3) throw new Error(`triage.sh calls the quorum lost:\n${triage.stdout}`);
  const { path } = scriptOf(bundle, 'prepare');
  const ran = await runScript(operator, path, ['--apply', '--fenced', twoOfThree.join()], [78]);
  const changes = changesOf(ran);
  if (changes.length > 0) throw new Error(`it changed something first: ${changes[0]}`);
  await mustAnswer(cluster, hostOf(cluster, 'host-1'), 'GET', '/v1/hosts', [200]);
  const why = ran.output.split('\n').find((line) => line.includes('ERROR:')) ?? '';
  return {
    seconds: ran.seconds,
    logIns: 1,
    scriptRuns: 1,
    verdict: 'refused',
    proofs: [`triage.sh ends with ${triage.status}`, why.trim(), 'the API still serves'],
  };
}

/** The last writes never reached the database file, but are in etcd's write-ahead log. */
async function olderDatabase(stage: Stage): Promise<Recovered> {
  const { cluster, baseline } = await prepare(stage, servers(3));
  const host = hostOf(cluster, 'host-1');
  const database = join(rootOf(host.machine), host.dataDirectory, 'etcd/member/snap/db');
  const early = join(cluster.network.state.directory, 'early.db');
  await copyFile(database, early);
  // etcd makes a raft snapshot every 10,000 entries.
  await etcdctl(host, ['check', 'perf', '--load', 'm'], { timeout: 120 });
  stage.note('written: more than 10,000 entries');
  const late = await writeKnown(host, 'after-the-database', 50);
  await writeKnown(host, 'last', 5);
  await lose(stage, cluster, ['host-1', ...twoOfThree]);
  await rm(database);
  await copyFile(early, database);
  await returnHosts(stage, cluster, ['host-1']);
  const known = new Map([...baseline.known, ...late]);
  return recover(stage, { cluster, baseline: { ...baseline, known } });
}

async function newSwarm(stage: Stage): Promise<Recovered> {
  const prepared = await prepare(stage, servers(3));
  const { cluster } = prepared;
  const { machine } = hostOf(cluster, 'host-1');
  // Like the files in the Control Plane's documentation, this one has no version line.
  await writeFile(join(rootOf(machine), stackFile), stackFileOf(cluster));
  await lose(stage, cluster, twoOfThree);
  await run(machine, ['docker', 'swarm', 'leave', '--force']);
  const states = { 'host-1': 'alive', 'host-2': 'returning', 'host-3': 'returning' } as const;
  const inventory = inventoryOf(cluster, states, { host: 'host-1' }, stackFile);
  return recover(stage, prepared, {
    bundle: await compileBundle(cluster, inventory),
    story: {
      before: async ({ role, host }) => {
        if (role === 'reattach') await handOverToken(cluster, 'host-1', host, 'manager');
      },
      options: ({ role }) => (role === 'reattach' ? ['--swarm-token-file', tokenFile] : []),
    },
    expected: { newSwarm: true },
  });
}
