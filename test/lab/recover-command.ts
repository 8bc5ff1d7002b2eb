// Adapts the operator to the Swarm lab: it types only `bash recover.sh`, and the story says what became of each host.

import {
  addOptions,
  createRecoverStep,
  operate,
  type Rule,
  type Step,
} from '../../compiler/drill/operator/operator.ts';
import {
  createJoinTokenRule,
  createMissingHostRule,
  createNextHostRule,
  findMissingHost,
  finish,
  type Travel,
  waitLonger,
} from '../../compiler/drill/operator/rules.ts';
import { getAddressOptions, handOverToken, hostOf, tokenFile } from './cluster.ts';
import {
  describeFailure,
  excuseRecordOnlyDatabases,
  fencing,
  type Operator,
  readRecoveryLog,
  recordAppliedScripts,
  restartDockerIfAdvised,
  runOnHost,
  type Script,
  type ScriptRun,
  type Story,
  scriptAt,
  scriptOf,
} from './operator.ts';

/** Starts on the recovery host and continues wherever recover.sh says, until it has finished. */
export async function followRecover(operator: Operator, story: Story = {}): Promise<void> {
  const { cluster, bundle } = operator;

  async function arrive(script: Script, options: readonly string[]): Promise<Step> {
    await story.before?.(script, operator);
    return addOptions(
      createRecoverStep(script.host),
      ...options,
      ...(story.options?.(script) ?? []),
    );
  }

  const travel: Travel = async ({ step: { host, options }, due }, { output }) => {
    if (story.gone?.includes(host) !== true) {
      return due === undefined
        ? [await arrive(scriptOf(bundle, 'reattach', host), findMoves(output))]
        : [await arrive(scriptAt(bundle, due), options)];
    }
    if (!new RegExp(`--(replace|retire) \\S*${host}`, 'u').test(output)) {
      throw new Error(`no advice for a host that never returns:\n${output}`);
    }
    return [await arrive(scriptOf(bundle, 'remove'), ['--retire', host])];
  };

  // A new machine asks for its predecessor to be removed, and for the operator to come back.
  const returnToNewMachine: Rule = async ({ step, status, output }) => {
    const waiting = story.replaced?.find((id) =>
      step.options.join(' ').includes(`--replace ${id}`),
    );
    const hasFailed = status !== 0 && status !== 3;
    if (waiting === undefined || (hasFailed && findMissingHost(output) === undefined)) return;
    return [await arrive(scriptOf(bundle, 'join', waiting), findMoves(output))];
  };

  const copyToken = async (manager: string, host: string): Promise<string> => {
    await handOverToken(cluster, manager, host, hostOf(cluster, host).swarm);
    return tokenFile;
  };

  const retry: Rule = async ({ step, status, output, retries }) => {
    if (status !== 75 || retries >= 3) return undefined;
    await restartDockerIfAdvised(operator, { host: step.host, output });
    return 'retry';
  };

  const first = scriptOf(bundle, 'prepare');
  await operate(
    {
      run: ({ host, options }) => runRecover(operator, host, options, [0, 3, 64, 75, 78]),
      rules: [
        returnToNewMachine,
        finish,
        createNextHostRule(travel),
        createMissingHostRule(travel),
        createJoinTokenRule(copyToken),
        waitLonger,
        retry,
      ],
      maxCommands: 40,
    },
    await arrive(first, fencing(operator, first)),
  );
}

const findMoves = (output: string): readonly string[] =>
  /--moved \S+/u.exec(output)?.[0].split(' ') ?? [];

/** Runs `recover.sh --yes` once, and records each script that it applied. */
export async function runRecover(
  operator: Operator,
  hostId: string,
  options: readonly string[],
  wanted: readonly number[],
): Promise<ScriptRun> {
  const host = hostOf(operator.cluster, hostId);
  const offset = (await readRecoveryLog(host)).length;
  const excuses = excuseRecordOnlyDatabases(operator.cluster, ['remove', 're-add', 'verify']);
  const ran = await runOnHost(operator, host, 'recover.sh', [
    '--yes',
    ...getAddressOptions(host),
    ...options,
    ...excuses,
  ]);
  recordAppliedScripts(operator, ran, (await readRecoveryLog(host)).slice(offset));
  if (!wanted.includes(ran.status)) throw new Error(describeFailure(ran));
  return ran;
}
