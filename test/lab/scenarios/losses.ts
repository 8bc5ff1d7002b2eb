// Scenarios that differ in who is lost and who comes back: 1, 4, 5, 6, 13, 17, 20, 21 and 23.

import { readFile } from 'node:fs/promises';
import { join } from 'node:path';
import {
  ask,
  type Cluster,
  type HostSpec,
  hostOf,
  hostRecords,
  statusOf,
  writeKnown,
} from '../cluster.ts';
import { createDatabase } from '../database-records.ts';
import { attempt, heal, partition, rootOf, until } from '../machines.ts';
import { dockerToRestart, isExpected } from '../operator.ts';
import {
  lose,
  loseAndRecover,
  type Outcome,
  prepare,
  type Recovered,
  recover,
  removeAndJoin,
  returnHosts,
  type Scenario,
  type Stage,
  servers,
  startRecovery,
  type Trial,
  twoOfThree,
} from '../stage.ts';

const withDatabase = {
  fill: (cluster: Cluster) => createDatabase(cluster, 'db1', ['host-1', 'host-2', 'host-3']),
};

/** Five servers and two clients, whose data directory has a space and whose ports are not the usual ones. */
const fiveAndClients: readonly HostSpec[] = [
  ...servers(5),
  { id: 'client-1', number: 11, mode: 'client' as const },
  { id: 'client-2', number: 12, mode: 'client' as const },
].map((spec) => ({
  ...spec,
  dataDirectory: '/data/pgedge control/plane',
  ports: { api: 3100, etcdClient: 12379, etcdPeer: 12380 },
}));

export const losses: readonly Scenario[] = [
  {
    name: '1',
    title: '3 servers, 2 lost, both return with their disks: reattached',
    generation: '1.0',
    extra: true,
    run: (stage) => loseAndRecover(stage, { ...withDatabase, late: true, story: { dryRun: true } }),
  },
  {
    name: '1-older',
    title: '3 servers, 2 lost, both return, older generation: removed and joined',
    generation: '0.6',
    extra: true,
    run: (stage) => loseAndRecover(stage, { story: removeAndJoin(twoOfThree) }),
  },
  {
    name: '4',
    title: '4 servers, 2 lost (an even number); a survivor is reattached too',
    generation: '1.0',
    extra: true,
    run: (stage) => loseAndRecover(stage, { specs: servers(4), lost: ['host-3', 'host-4'] }),
  },
  {
    name: '5',
    extra: true,
    title: '5 servers, 3 lost, 2 clients, 1 lost; a space in the path, other ports',
    generation: '1.0',
    long: true,
    run: (stage) => loseThree(stage, {}),
  },
  {
    name: '5-older',
    title: '5 servers, 3 lost, 2 clients, 1 lost, older generation: removed and joined',
    generation: '0.6',
    extra: true,
    run: (stage) => loseThree(stage, removeAndJoin(['host-2', 'host-3', 'host-4', 'host-5'])),
  },
  {
    name: '6',
    title: "Swarm's quorum kept: 5 managers, 3 of them server hosts, 2 servers lost",
    generation: '1.0',
    extra: true,
    run: keepSwarm,
  },
  {
    name: '13',
    title: '3 servers, 2 lost, and the recovery host rebooted before phase 1',
    generation: '1.0',
    extra: true,
    run: rebootFirst,
  },
  {
    name: '17',
    title: 'a host that never returns: removed, closed with the two voters that are left',
    generation: '1.0',
    extra: true,
    run: removeForGood,
  },
  {
    extra: true,
    name: '20',
    title: '3 servers, 2 lost, both return: nothing but recover.sh, four logins',
    generation: '1.0',
    run: async (stage) => {
      const outcome = await loseAndRecover(stage, { ...withDatabase, story: { recover: true } });
      if (outcome.logIns !== 4) throw new Error(`${outcome.logIns} logins instead of 4`);
      return outcome;
    },
  },
  {
    name: '21',
    title: 'the second voter is lost in the middle of a recovery: the late writes are kept',
    generation: '1.0',
    extra: true,
    long: true,
    run: loseInTheMiddle,
  },
  {
    name: '23',
    title: 'the Docker of a returning host has to be restarted: its script says so',
    generation: '1.0',
    extra: true,
    run: failToRejoin,
  },
];

async function loseThree(stage: Stage, story: NonNullable<Trial['story']>): Promise<Outcome> {
  let works = 'not asked whether client-1 gets work: the stand-in has none';
  const outcome = await loseAndRecover(stage, {
    specs: fiveAndClients,
    lost: ['host-3', 'host-4', 'host-5', 'client-2'],
    story: {
      ...story,
      before: async ({ role }, { cluster }) => {
        if (role !== 'reattach' || stage.controlPlane.name === 'stand-in') return;
        works = await verifyWorks(cluster, 'client-1');
      },
    },
  });
  return { ...outcome, proofs: [...outcome.proofs, works] };
}

/**
 * Before a database is made, each of its hosts checks it. The lab has no registry, so the host's answer is
 * that it has no image. A client that phase 4 did not restart gives none: after a restore it is healthy and
 * gets no work (measured with 0.9.0, for 90 s).
 */
async function verifyWorks(cluster: Cluster, client: string): Promise<string> {
  const spec = { database_name: 'app', port: 5432, nodes: [{ name: 'n1', host_ids: [client] }] };
  const first = hostOf(cluster, 'host-1');
  const began = Date.now();
  const { text } = await ask(cluster, first, 'POST', '/v1/databases', { id: 'app', spec }, 60);
  if (!text.includes(`host ${client}`)) throw new Error(`${client} gets no work: ${text}`);
  return `${client} gets work after phase 4: an answer in ${((Date.now() - began) / 1000).toFixed(1)} s`;
}

/** The Swarm has managers beyond the server hosts. */
async function keepSwarm(stage: Stage): Promise<Outcome> {
  const extraManagers = [
    { name: 'manager-4', number: 21 },
    { name: 'manager-5', number: 22 },
  ];
  const outcome = await loseAndRecover(stage, { extraManagers });
  if (outcome.operator.runs.some(({ output }) => output.includes('run: docker_once swarm init'))) {
    throw new Error('a new Swarm was created although the old one had its quorum');
  }
  return { ...outcome, proofs: [...outcome.proofs, 'the Swarm was left as it was'] };
}

/** A restarted manager waits forever for a quorum that it will never get. */
async function rebootFirst(stage: Stage): Promise<Outcome> {
  const prepared = await prepare(stage, servers(3));
  const { cluster } = prepared;
  await lose(stage, cluster, ['host-1', ...twoOfThree]);
  await returnHosts(stage, cluster, ['host-1']);
  const format = '{{.Swarm.LocalNodeState}}, ControlAvailable {{.Swarm.ControlAvailable}}';
  const state = await until('a pending Swarm on host-1', 60, async () => {
    const { machine } = hostOf(cluster, 'host-1');
    const { stdout } = await attempt(machine, ['docker', 'info', '--format', format]);
    return stdout.startsWith('pending') ? stdout.trim() : null;
  });
  const outcome = await recover(stage, prepared);
  return { ...outcome, proofs: [`before phase 1 its Swarm was ${state}`, ...outcome.proofs] };
}

async function removeForGood(stage: Stage): Promise<Outcome> {
  const outcome = await loseAndRecover(stage, {
    story: {
      returning: ['host-2'],
      chosen: (script) =>
        script.subject === 'host-3' ? script.role === 'remove' : isExpected(script),
    },
    expected: { hosts: ['host-1', 'host-2'], leftAlone: ['host-2'] },
  });
  const { cluster, runs } = outcome.operator;
  const records = (await hostRecords(cluster, hostOf(cluster, 'host-1'))) ?? [];
  const ids = records.map((record) => record.id).sort();
  if (ids.join() !== 'host-1,host-2') throw new Error(`the records are ${ids.join()}`);
  const output = runs.at(-1)?.output ?? '';
  const tolerance = output.split('\n').find((line) => /\b(2|two)\b.*\bvot/i.test(line));
  if (tolerance === undefined) throw new Error(`two voters are not mentioned:\n${output}`);
  return { ...outcome, proofs: ['host-3 has no record', tolerance.trim(), ...outcome.proofs] };
}

/**
 * A manager that cannot reach the revived Swarm in the moment it joins it again tries once more, and
 * succeeds. But Docker (20.10 to 27.1) reports the state `error` from then on, until it is restarted, and
 * no Control Plane starts there.
 */
async function failToRejoin(stage: Stage): Promise<Outcome> {
  const outcome = await loseAndRecover(stage, {
    story: {
      before: async ({ role, host }, { cluster }) => {
        if (role !== 'reattach' || host !== 'host-2') return;
        const { machine } = hostOf(cluster, host);
        const log = join(rootOf(machine), 'var/log/dockerd.log');
        const logged = (text: string) =>
          until(`"${text}" in the log of Docker`, 180, async () =>
            (await readFile(log, 'utf8')).includes(text) ? true : null,
          );
        await logged('manager removed from raft cluster');
        await partition(machine);
        await logged('cluster exited with error').finally(() => heal(machine));
      },
    },
  });
  if (!outcome.operator.runs.some((ran) => dockerToRestart(ran) === 'host-2')) {
    throw new Error('no script says: restart docker');
  }
  const proof =
    'the script of host-2 says that Docker has to be restarted, and finishes after that';
  return { ...outcome, proofs: [proof, ...outcome.proofs] };
}

async function loseInTheMiddle(stage: Stage): Promise<Recovered> {
  const prepared = await prepare(stage, servers(3));
  const { cluster, baseline } = prepared;
  await lose(stage, cluster, twoOfThree);
  const first = await startRecovery(stage, cluster);
  await first.follow({
    returning: ['host-2'],
    last: ({ role, host }) => role === 'reattach' && host === 'host-2',
  });
  const recovery = hostOf(cluster, 'host-1');
  const late = await writeKnown(recovery, 'in-the-middle', 150);
  const known = new Map([...baseline.known, ...late]);
  const now = { ...baseline, known, ...(await statusOf(recovery)) };
  await lose(stage, cluster, ['host-2']);
  stage.note('with two voters, one is lost again');
  const { bundle } = first.operator;
  return recover(stage, { cluster, baseline: now }, { bundle, story: { recover: true } });
}
