// Scenario 35: each host loses power at every step of a recovery, with returning hosts or with replaced ones.

import type { Rule } from '../../../compiler/drill/operator/operator.ts';
import { createJoinTokenRule } from '../../../compiler/drill/operator/rules.ts';
import { bootHost, handOverToken, hostOf, tokenFile } from '../cluster.ts';
import { recoverThroughCuts } from '../every-step.ts';
import {
  compileHealthyBundle,
  dockerToRestart,
  type Operator,
  recordAppliedScripts,
  recordRun,
  restartDockerIfAdvised,
} from '../operator.ts';
import {
  lose,
  type Outcome,
  prepare,
  recover,
  replaceHost,
  type Scenario,
  type Stage,
  servers,
  twoOfThree,
} from '../stage.ts';

export const everyStep: readonly Scenario[] = [
  {
    name: '35',
    title: 'a power cut at every step of a recovery in which both hosts return',
    generation: '1.0',
    extra: true,
    long: true,
    run: (stage) => cutAtEveryStep(stage, []),
  },
  {
    name: '35-replaced',
    title: 'a power cut at every step of a recovery in which both hosts are replaced',
    generation: '1.0',
    extra: true,
    long: true,
    run: (stage) => cutAtEveryStep(stage, twoOfThree),
  },
];

async function cutAtEveryStep(stage: Stage, replaced: readonly string[]): Promise<Outcome> {
  const prepared = await prepare(stage, servers(3));
  const bundle = await compileHealthyBundle(prepared.cluster);
  await lose(stage, prepared.cluster, twoOfThree);
  let cuts = '';
  const follow = async (operator: Operator): Promise<void> => {
    cuts = await followThroughCuts(stage, operator, replaced);
    stage.note(cuts);
  };
  const outcome = await recover(stage, prepared, {
    bundle,
    story: { follow },
    expected: { replaced },
  });
  const verdict = `recovered, ${Number.parseInt(cuts, 10)} cuts`;
  return { ...outcome, verdict, proofs: [cuts, ...outcome.proofs] };
}

function followThroughCuts(
  stage: Stage,
  operator: Operator,
  replaced: readonly string[],
): Promise<string> {
  const { cluster, bundle } = operator;
  const copyToken = async (manager: string, host: string): Promise<string> => {
    await handOverToken(cluster, manager, host, hostOf(cluster, host).swarm);
    return tokenFile;
  };
  const restartDocker: Rule = async ({ step, output }) => {
    if (dockerToRestart({ host: step.host, output }) === undefined) return undefined;
    await restartDockerIfAdvised(operator, { host: step.host, output });
    return [step];
  };
  return recoverThroughCuts({
    cluster,
    directory: operator.carried,
    replaced,
    boot: (host) => bootHost(cluster, host),
    replace: ({ id }) => replaceHost(stage, cluster, id, bundle),
    rules: [createJoinTokenRule(copyToken), restartDocker],
    note: stage.note,
    record: async ({ host, script, options }, typed, log) => {
      const ran = { ...typed, host, path: script, options };
      await recordRun(operator, ran);
      recordAppliedScripts(operator, ran, log);
    },
  });
}
