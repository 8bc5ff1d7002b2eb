// Scenario 2: one lost host returns with its disk, the other one and a client are replaced by new empty
// machines; a database lives on all three servers. Reattach, then remove, then join.

import { handOverToken, hostOf, tokenFile } from '../cluster.ts';
import { createDatabase, hostsOfDatabase } from '../database-records.ts';
import type { Script, Story } from '../operator.ts';
import {
  client,
  loseAndRecover,
  type Recovered,
  removeAndJoin,
  replaceHost,
  type Scenario,
  type Stage,
  servers,
  twoOfThree,
} from '../stage.ts';

export const oneReplaced: Scenario = {
  extra: true,
  name: '2',
  title:
    '3 servers, 2 lost, one returns, one and a client are replaced: reattached, removed, joined',
  generation: '1.0',
  run: async (stage) => {
    // A real Control Plane cannot update a database here: it has no Postgres image.
    const database = stage.controlPlane.name === 'stand-in' ? 'db1' : null;
    const outcome = await replaceOne(stage, {}, database);
    if (database === null) return outcome;
    const { cluster } = outcome.operator;
    const left = await hostsOfDatabase(cluster, hostOf(cluster, 'host-1'), database);
    if (left.join() !== 'host-1,host-2') throw new Error(`db1 is on ${left.join()}`);
    return { ...outcome, proofs: [...outcome.proofs, 'db1 lives on host-1 and host-2'] };
  },
};

/** Without the database: this generation cannot take a host out of one. */
export const oneReplacedOlder: Scenario = {
  name: '2-older',
  title: '3 servers, 2 lost, one returns, one is replaced, older generation',
  generation: '0.6',
  extra: true,
  run: (stage) => replaceOne(stage, removeAndJoin(['host-2']), null),
};

/** The first script of a new machine, and its role in the Swarm. */
const firstOf: Readonly<Partial<Record<Script['role'], 'manager' | 'worker'>>> = {
  join: 'manager',
  'client-clear': 'worker',
};

function replaceOne(stage: Stage, way: Story, database: string | null): Promise<Recovered> {
  const replaced = ['host-3', client.id];
  const swarmRole = ({ role, host }: Script) =>
    replaced.includes(host) ? firstOf[role] : undefined;
  return loseAndRecover(stage, {
    specs: [...servers(3), client],
    lost: [...twoOfThree, client.id],
    fill: async (cluster) => {
      if (database !== null)
        await createDatabase(cluster, database, ['host-1', 'host-2', 'host-3']);
    },
    states: Object.fromEntries(replaced.map((id) => [id, 'replaced'])),
    story: {
      ...way,
      returning: ['host-2'],
      before: async (script, { cluster, bundle }) => {
        const role = swarmRole(script);
        if (role === undefined) return;
        await replaceHost(stage, cluster, script.host, bundle);
        await handOverToken(cluster, 'host-1', script.host, role);
      },
      options: (script) =>
        swarmRole(script) === undefined ? [] : ['--swarm-token-file', tokenFile],
    },
    expected: { replaced, databasesChanged: database !== null },
  });
}
