// An operator who types only `bash recover.sh` and follows the advice that it prints.

import { basename } from 'node:path';
import { getAddressOptions, handOverToken, hostOf, tokenFile } from './cluster.ts';
import {
  describeFailure,
  excuseRecordOnlyDatabases,
  fencing,
  type Operator,
  readRecoveryLog,
  restartDockerIfAdvised,
  runOnHost,
  type Script,
  type ScriptRun,
  type Story,
  scriptAt,
  scriptOf,
} from './operator.ts';

/** Where to log in next, and the options to add there. */
type Advice = { readonly script: Script; readonly options: readonly string[] };

const maxLogins = 20;

/** Starts on the recovery host and continues wherever recover.sh says, until it has finished. */
export async function followRecover(operator: Operator, story: Story = {}): Promise<void> {
  const first = scriptOf(operator.bundle, 'prepare');
  let advice: Advice | null = { script: first, options: fencing(operator, first) };
  for (let login = 1; advice !== null; login += 1) {
    if (login > maxLogins) throw new Error(`recover.sh did not finish in ${maxLogins} logins`);
    const { script, options }: Advice = advice;
    await story.before?.(script, operator);
    const ran = await runUntilHandover(operator, script.host, [
      ...options,
      ...(story.options?.(script) ?? []),
    ]);
    advice = readAdvice(operator, story, ran);
  }
}

/** Returns null once the recovery is finished. */
function readAdvice({ bundle }: Operator, story: Story, ran: ScriptRun): Advice | null {
  // A new machine asks for its predecessor to be removed, and for the operator to come back.
  const waiting = story.replaced?.find((id) => ran.options.join(' ').includes(`--gone ${id}`));
  const moves = /--moved \S+/u.exec(ran.output)?.[0] ?? '';
  if (waiting !== undefined) {
    return { script: scriptOf(bundle, 'join', waiting), options: splitOptions(moves) };
  }
  if (ran.output.includes('The recovery is finished')) return null;

  const [, path, options = moves] =
    /Next: (\S+)\. Log in to .* and run: bash recover\.sh(.*)/u.exec(ran.output) ?? [];
  const missing = findMissingHost(ran);
  if (path === undefined && missing === undefined) throw new Error(describeFailure(ran));
  const script =
    path === undefined ? scriptOf(bundle, 'reattach', missing) : scriptAt(bundle, path);
  if (story.gone?.includes(script.host) !== true) {
    return { script, options: splitOptions(options) };
  }
  if (!new RegExp(`--(gone|retire) \\S*${script.host}`, 'u').test(ran.output)) {
    throw new Error(`no advice for a host that never returns:\n${ran.output}`);
  }
  return { script: scriptOf(bundle, 'remove'), options: ['--retire', script.host] };
}

const splitOptions = (text: string): readonly string[] => text.split(' ').filter(Boolean);

const findMissingHost = ({ output }: ScriptRun): string | undefined =>
  /ERROR: (\S+) has not rejoined/u.exec(output)?.[1];

/** Runs recover.sh on one host, and again after a temporary failure or a request for the join token. */
async function runUntilHandover(
  operator: Operator,
  hostId: string,
  given: readonly string[],
): Promise<ScriptRun> {
  const options = [...given];
  for (let round = 1; ; round += 1) {
    const ran = await runRecover(operator, hostId, options, [0, 64, 75, 78]);
    if (ran.status === 0 || findMissingHost(ran) !== undefined) return ran;
    const manager = /Fix: on (\S+), run: docker swarm join-token/u.exec(ran.output)?.[1];
    if (manager !== undefined && !options.includes(tokenFile)) {
      await handOverToken(
        operator.cluster,
        manager,
        hostId,
        hostOf(operator.cluster, hostId).swarm,
      );
      options.push('--swarm-token-file', tokenFile);
    } else if (ran.status === 75 && round < 4) {
      await restartDockerIfAdvised(operator, ran);
    } else {
      throw new Error(describeFailure(ran));
    }
  }
}

/** Runs `recover.sh --yes` once, and records each script that it applied. */
export async function runRecover(
  operator: Operator,
  hostId: string,
  options: readonly string[],
  wanted: readonly number[],
): Promise<ScriptRun> {
  const host = hostOf(operator.cluster, hostId);
  const offset = (await readRecoveryLog(host)).length;
  const excuses = excuseRecordOnlyDatabases(operator.cluster, ['remove', 'verify']);
  const ran = await runOnHost(operator, host, 'recover.sh', [
    '--yes',
    ...getAddressOptions(host),
    ...options,
    ...excuses,
  ]);
  const log = (await readRecoveryLog(host)).slice(offset);
  for (const { path } of operator.bundle.scripts) {
    if (log.includes(`  ${basename(path)}  All checks passed`))
      operator.runs.push({ ...ran, path });
  }
  if (!wanted.includes(ran.status)) throw new Error(describeFailure(ran));
  return ran;
}
