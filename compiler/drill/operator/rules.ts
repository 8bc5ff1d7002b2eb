// The advice that more than one lab follows.

import {
  addOptions,
  type Rule,
  type Run,
  recoverOn,
  type Situation,
  type Step,
  setOption,
} from './operator.ts';

interface Destination {
  readonly step: Step;
  /** The script that is due there, with its target, if recover.sh has named it. */
  readonly due?: string | undefined;
}

/** Does whatever a lab needs before a login, such as powering the host on. Returns the steps to take. */
export type Travel = (
  destination: Destination,
  situation: Situation,
) => readonly Step[] | Promise<readonly Step[]>;

/** The `text` of `recover.sh --json`. */
export const getClosingLine = (output: string): string => output.trimEnd().split('\n').at(-1) ?? '';

const needsDecision = ({ status, output }: Run): boolean =>
  status === 3 && /The cluster is back, but .* needs your decision/u.test(getClosingLine(output));

/** Also if a database still needs its owner's decision, which is not for the operator of a test to make. */
export const isFinished = ({ status, output }: Run): boolean =>
  needsDecision({ status, output }) ||
  (status === 0 && getClosingLine(output).includes('The recovery is finished'));

export const finish: Rule = (situation) => (isFinished(situation) ? 'finished' : undefined);

/** Pastes the command of the closing line on the host that it names. */
export function logIn(travel: Travel): Rule {
  return (situation) => {
    const handOver =
      /Next: (?:(\S+(?: --target \S+)?)[.,] )?(?:Log in to|here on) ([^\s,]+).* run: bash recover\.sh(.*)$/u;
    const [, due, host, options] = handOver.exec(getClosingLine(situation.output)) ?? [];
    if (host === undefined) return undefined;
    return travel({ step: recoverOn(host, options), due }, situation);
  };
}

/** The host that the verification misses. */
export const findMissingHost = (output: string): string | undefined =>
  /ERROR: (\S+) has not rejoined/u.exec(output)?.[1];

export function visitMissingHost(travel: Travel): Rule {
  return (situation) => {
    const host = findMissingHost(situation.output);
    return host === undefined ? undefined : travel({ step: recoverOn(host) }, situation);
  };
}

/** Takes the advice of a timeout, until every limit is 16 times as long. */
export const waitLonger: Rule = ({ step, output }) => {
  const factor = /Fix: run this script again with --wait-factor (4|16),/u.exec(output)?.[1];
  return factor === undefined ? undefined : [setOption(step, '--wait-factor', factor)];
};

/** `copy` brings the Swarm's join token from a manager to the host, and returns its path there. */
export function fetchToken(copy: (manager: string, host: string) => Promise<string>): Rule {
  return async ({ step, output }) => {
    const manager = /Fix: on (\S+), run: docker swarm join-token/u.exec(output)?.[1];
    if (manager === undefined || step.options.includes('--swarm-token-file')) return undefined;
    return [addOptions(step, '--swarm-token-file', await copy(manager, step.host))];
  };
}
