// Scenario 27: seven servers, four lost. The other two survivors are Swarm managers whose state is
// `pending` for a while after the Swarm is revived. They must wait, and never be told to leave.

import { compileHealthyBundle } from '../operator.ts';
import { lose, prepare, recover, type Scenario, servers } from '../stage.ts';

export const sevenServers: Scenario = {
  name: '27',
  title: '7 servers, 4 lost: all are reattached, none is told to remove itself',
  generation: '1.0',
  extra: true,
  long: true,
  run: async (stage) => {
    const prepared = await prepare(stage, servers(7));
    const bundle = await compileHealthyBundle(prepared.cluster);
    await lose(stage, prepared.cluster, ['host-4', 'host-5', 'host-6', 'host-7']);
    const outcome = await recover(stage, prepared, { bundle, story: { recover: true } });
    const removal = outcome.operator.history.find(({ output }) =>
      /Fix: .*(remove-host|--replace)/u.test(output),
    );
    if (removal !== undefined) throw new Error(`a removal was advised:\n${removal.output}`);
    return { ...outcome, proofs: ['no removal was advised', ...outcome.proofs] };
  },
};
