// Scenario 36: every temporary etcd needs three times the default limit to start, as on a very slow disk.

import assert from 'node:assert/strict';
import { run } from '../machines.ts';
import { loseAndRecover, type Scenario } from '../stage.ts';

const slowTools = '/root/slow-tools';

const installSlowEtcd = `mkdir ${slowTools} && cd ${slowTools}
  ln -s /opt/etcd/etcdctl /opt/etcd/etcdutl .
  printf '#!/bin/bash\\nif [[ $1 != --version ]]; then read -rt 180 <> <(:); fi\\nexec /opt/etcd/etcd "$@"\\n' >etcd
  chmod 755 etcd`;

export const slowEtcd: Scenario = {
  name: '36',
  title: 'etcd needs 180 s to start: the printed commands alone finish the recovery',
  generation: '1.0',
  extra: true,
  run: async (stage) => {
    const outcome = await loseAndRecover(stage, {
      provision: async ({ machine }) => void (await run(machine, ['bash', '-ec', installSlowEtcd])),
      recovery: { tools: { directory: slowTools } },
      story: { recover: true },
    });
    const [first, second] = outcome.operator.history;
    assert.match(first?.output ?? '', /timed out after \d+ s waiting for etcd/u);
    assert.match(second?.options.join(' ') ?? '', /--wait-factor 4/u);
    return { ...outcome, proofs: ['one timeout, then --wait-factor 4', ...outcome.proofs] };
  },
};
