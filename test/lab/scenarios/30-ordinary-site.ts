// Scenario 30: a typical cloud network. etcd peers use host names, clients use a public address that
// no interface has, and the Swarm has a network of its own. One host returns and one is replaced.

import { appendFile } from 'node:fs/promises';
import { join } from 'node:path';
import { readSwarmField } from '../cluster.ts';
import { rootOf } from '../machines.ts';
import { compileHealthyBundle } from '../operator.ts';
import { lose, prepare, recover, type Scenario, servers, twoOfThree } from '../stage.ts';

const specs = servers(3).map((spec) => ({
  ...spec,
  hostName: `${spec.id}.lab.test`,
  publicAddress: `203.0.113.${spec.number}`,
  swarmAddress: `10.98.0.${spec.number}`,
}));

export const ordinarySite: Scenario = {
  name: '30',
  title: 'host names, public addresses behind NAT, and the Swarm on another network',
  generation: '1.0',
  extra: true,
  run: async (stage) => {
    const names = specs.map(
      ({ number, hostName }) => `${stage.network.prefix}.${number} ${hostName}\n`,
    );
    const prepared = await prepare(stage, specs, {
      provision: ({ machine }) => appendFile(join(rootOf(machine), 'etc/hosts'), names.join('')),
    });
    const { cluster } = prepared;
    const bundle = await compileHealthyBundle(cluster);
    await lose(stage, cluster, twoOfThree);
    const replaced = ['host-3'];
    const outcome = await recover(stage, prepared, {
      bundle,
      story: { recover: true, replaced },
      expected: { replaced },
    });
    for (const host of cluster.hosts) {
      const address = await readSwarmField(host, 'NodeAddr');
      if (address !== host.swarmAddress) {
        throw new Error(`${host.id} advertises ${address} to the Swarm, not ${host.swarmAddress}`);
      }
    }
    return { ...outcome, proofs: [...outcome.proofs, 'the Swarm stayed on its own network'] };
  },
};
