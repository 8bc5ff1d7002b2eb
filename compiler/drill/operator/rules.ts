// Rules by which the scripted operator reacts to a script's output. Both the simulation and real clusters use them.

import {
  addOptions,
  createRecoverStep,
  type Rule,
  type Run,
  type Situation,
  type Step,
  setOption,
} from './operator.ts';

interface Destination {
  readonly step: Step;
  /** The script that recover.sh has announced for the next host, if any. Includes any --target option. */
  readonly due?: string | undefined;
}

/** Prepares a host for the operator's login, for example by powering it on. Returns the steps to take there. */
export type Travel = (
  destination: Destination,
  situation: Situation,
) => readonly Step[] | Promise<readonly Step[]>;

/** Returns the last line of the output, which `recover.sh --json` reports as `text`. */
export const getClosingLine = (output: string): string => output.trimEnd().split('\n').at(-1) ?? '';

const needsDecision = ({ status, output }: Run): boolean =>
  status === 3 && /The cluster is back, but .* needs your decision/u.test(getClosingLine(output));

/**
 * Whether the recovery is finished. A database that awaits its owner's decision counts as finished, because the
 * scripted operator must not make that decision.
 */
export const isFinished = ({ status, output }: Run): boolean =>
  needsDecision({ status, output }) ||
  (status === 0 && getClosingLine(output).includes('The recovery is finished'));

/** Like isFinished, for remote.sh, which offers to go on while a database awaits its owner's decision. */
export const isFinishedRemotely = ({ status, output }: Run): boolean =>
  status === 0 || (status === 3 && /The cluster is back, but .* needs your decision/u.test(output));

export const finish: Rule = (situation) => (isFinished(situation) ? 'finished' : undefined);

/** Returns a rule that follows the output's last line: log in to the named host, and run the printed command. */
export function createNextHostRule(travel: Travel): Rule {
  return (situation) => {
    const handOver =
      /Next: (?:(\S+(?: --target \S+)?)[.,] )?(?:Log in to|here on) ([^\s,]+).* run: bash recover\.sh(.*)$/u;
    const [, due, host, options] = handOver.exec(getClosingLine(situation.output)) ?? [];
    if (host === undefined) return undefined;
    return travel({ step: createRecoverStep(host, options), due }, situation);
  };
}

/** Returns the host that the verification reports as not having rejoined, if any. */
export const findMissingHost = (output: string): string | undefined =>
  /ERROR: (\S+) has not rejoined/u.exec(output)?.[1];

/** Returns a rule for a host that has not rejoined the cluster: go to that host, and run recover.sh there. */
export function createMissingHostRule(travel: Travel): Rule {
  return (situation) => {
    const host = findMissingHost(situation.output);
    return host === undefined ? undefined : travel({ step: createRecoverStep(host) }, situation);
  };
}

/** After a timeout, retries with the --wait-factor that the script suggests, up to a factor of 16. */
export const waitLonger: Rule = ({ step, output }) => {
  const factor = /Fix: run this script again with --wait-factor (4|16),/u.exec(output)?.[1];
  return factor === undefined ? undefined : [setOption(step, '--wait-factor', factor)];
};

/**
 * Returns a rule that supplies the Swarm's join token when a script asks for it. The callback `copy` must fetch the
 * token from a Swarm manager, save it in a file on the host, and return the file's path.
 */
export function createJoinTokenRule(
  copy: (manager: string, host: string) => Promise<string>,
): Rule {
  return async ({ step, output }) => {
    const manager = /Fix: on (\S+), run: docker swarm join-token/u.exec(output)?.[1];
    if (manager === undefined || step.options.includes('--swarm-token-file')) return undefined;
    return [addOptions(step, '--swarm-token-file', await copy(manager, step.host))];
  };
}
