// Scenario 22: scenario 1 on machines that have neither etcd tools nor jq. Each gets only its own archive.

import { createDatabase } from '../database-records.ts';
import { inventoryOf } from '../operator.ts';
import { packBundle, sendWithoutTools, unpackOn } from '../packed.ts';
import { lose, prepare, recover, type Scenario, servers, twoOfThree } from '../stage.ts';

const states = { 'host-2': 'returning', 'host-3': 'returning' } as const;

export const packedTools: Scenario = {
  name: '22',
  title: '3 servers, 2 lost, both return: packed for each host, with its own tools',
  generation: '1.0',
  extra: true,
  run: async (stage) => {
    const prepared = await prepare(stage, servers(3), {
      fill: (cluster) => createDatabase(cluster, 'db1', ['host-1', 'host-2', 'host-3']),
    });
    const { cluster } = prepared;
    const inventory = inventoryOf(cluster, states, { host: 'host-1', tools: {} });
    const archives = await packBundle(cluster, inventory);
    const operator = await sendWithoutTools(archives, cluster, stage.name);
    await lose(stage, cluster, twoOfThree);
    const unpacked = new Set<string>();
    const outcome = await recover(stage, prepared, {
      operator,
      story: {
        dryRun: true,
        before: async (script) => {
          if (unpacked.has(script.host)) return;
          unpacked.add(script.host);
          await unpackOn(archives, cluster, script.host);
          stage.note(`unpacked and verified on ${script.host}: its own scripts and tools`);
        },
      },
    });
    const other = operator.runs.find(({ output }) => output.includes("using this host's tools"));
    if (other !== undefined) throw new Error(`${other.path} did not use the tools of its bundle`);
    const proof = `${unpacked.size} hosts, each with its own archive and without tools on its PATH`;
    return { ...outcome, proofs: [...outcome.proofs, proof] };
  },
};
