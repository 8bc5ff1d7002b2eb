// Scenario 8: a pre-incident bundle, in which the loss decides which plan is used. host-1 is
// lost, so the recovery host is host-2. Beforehand, `plan init` queries the running cluster, and
// its inventory must give the same bundle as the written one.

import { verifyInit } from '../init-check.ts';
import { compileBundle, inventoryOf } from '../operator.ts';
import { lose, prepare, recover, type Scenario, servers } from '../stage.ts';

export const beforeTheIncident: Scenario = {
  name: '8',
  title: 'a bundle compiled before the incident, for a recovery host chosen afterwards',
  generation: '1.0',
  extra: true,
  run: async (stage) => {
    const prepared = await prepare(stage, servers(3));
    const { cluster } = prepared;
    const inventory = inventoryOf(cluster, {}, {});
    const bundle = await compileBundle(cluster, inventory, 'bundle', 'host-2');
    const learned = await verifyInit(cluster, inventory, bundle, 'host-2');
    await lose(stage, cluster, ['host-1', 'host-3']);
    const outcome = await recover(stage, prepared, { bundle });
    return { ...outcome, proofs: [learned, ...outcome.proofs] };
  },
};
