// Scenario 9: the guide's own order, every lost host removed and joined, with databases on several
// of them. The newer generation gets through without a deadlock; the older one has no update that
// could, so the script must stop and say so.

import { hostOf } from '../cluster.ts';
import { createDatabase, hostsOfDatabase } from '../database-records.ts';
import { attempt } from '../machines.ts';
import { changesOf, isExpected, type Script, scriptOf } from '../operator.ts';
import {
  lose,
  loseAndRecover,
  prepare,
  rejoins,
  type Scenario,
  servers,
  startRecovery,
  twoOfThree,
} from '../stage.ts';

const recovery = { rejoin: 'guide' };

export const guideOrder: Scenario = {
  extra: true,
  name: '9',
  title: "the guide's own order, databases on several lost hosts: no deadlock",
  generation: '1.0',
  run: async (stage) => {
    const outcome = await loseAndRecover(stage, {
      fill: async (cluster) => {
        await createDatabase(cluster, 'db1', ['host-1', 'host-2', 'host-3']);
        await createDatabase(cluster, 'db2', ['host-1', 'host-3']);
      },
      recovery,
      story: { chosen: (script) => isExpected(script) || rejoins(twoOfThree)(script) },
      expected: { databasesChanged: true },
    });
    const { cluster } = outcome.operator;
    const proofs = [...outcome.proofs];
    for (const id of ['db1', 'db2']) {
      const left = await hostsOfDatabase(cluster, hostOf(cluster, 'host-1'), id);
      if (left.join() !== 'host-1') throw new Error(`${id} is on ${left.join()}`);
      const specs = `ls /data/pgedge/control-plane/plan-recovery/*/specs/${id}`;
      const saved = await attempt(hostOf(cluster, 'host-1').machine, ['sh', '-c', specs]);
      if (saved.status !== 0) throw new Error(`the spec of ${id} was not saved`);
      proofs.push(`${id}: lives on host-1, its earlier spec is saved`);
    }
    const last = outcome.operator.runs.at(-1)?.output ?? '';
    if (!/db1/.test(last)) throw new Error('the last script does not state where db1 is no longer');
    return { ...outcome, proofs: [...proofs, 'the last script states the difference'] };
  },
};

export const guideOrderOlder: Scenario = {
  name: '9-older',
  title: "the guide's own order, databases on lost hosts, older generation: a clear stop",
  generation: '0.6',
  extra: true,
  run: async (stage) => {
    const prepared = await prepare(stage, servers(3), {
      fill: (cluster) => createDatabase(cluster, 'db1', ['host-1', 'host-2', 'host-3']),
    });
    await lose(stage, prepared.cluster, twoOfThree);
    const begun = await startRecovery(stage, prepared.cluster, { recovery });
    const removal = scriptOf(begun.operator.bundle, 'remove');
    const isRemoval = ({ path }: Script): boolean => path === removal.path;
    const ran = await begun.follow({
      chosen: (script) => isExpected(script) || isRemoval(script),
      refused: isRemoval,
      last: isRemoval,
    });
    const last = begun.operator.runs.at(-1);
    const said = last?.output ?? '';
    if (!/requires Control Plane 0\.7/.test(said))
      throw new Error(`the error does not say why:\n${said}`);
    const changed = last === undefined ? [] : changesOf(last);
    if (changed.length > 0) throw new Error(`it changed something first: ${changed[0]}`);
    return {
      ...ran,
      verdict: 'clear stop',
      proofs: ['the removal stops, says why, and has changed nothing'],
    };
  },
};
