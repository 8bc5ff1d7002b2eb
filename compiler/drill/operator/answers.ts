// What the scripted operator types at the prompts of recover.sh.

import { wasPartitioned } from '../incident.ts';
import { changeWorld, readWorld } from '../world.ts';
import { hasDamagedData, hasLostDisk, type Notes } from './advice.ts';
import { parsePrimaryCandidates } from './choices.ts';

/** The prompts of recover.sh and remote.sh. The first pattern that matches the end of the output is used. */
const questions = [
  ['zone', /Zone \S+ \((.*)\) \[re.*\]: $/u],
  ['decision', /(\S+) \(\S+\) \[re\w+\]: $/u],
  ['fencing', /To confirm, type (\S+):\n$/u],
  ['partition', /kept running\? \[[\w ]+\]: $/u],
  ['backup', /The backup to restore( \[.*\])?: $/u],
  ['recoveryHost', /(The recovery host|On which server) .*: $/u],
  ['token', /join-token (\w+)\):\n$/u],
  ['repair', /Apply this plan now\? Type yes: $/u],
  ['options', /Options for (\S+), Enter to try again, or no to stop: $/u],
  ['confirmation', /\? Type (\S+): $/u],
] as const;

export type Answers = Readonly<
  Record<(typeof questions)[number][0], (captured: string, screen: string) => string>
>;

/**
 * Returns the scripted operator's answers to the prompts on `host`. The operator is truthful, and confirms every step.
 */
export function createAnswers(notes: Notes, host: string): Answers {
  return {
    decision: (lost) => getCorrectDecision(notes, lost),
    zone: (hosts) =>
      hosts
        .split(', ')
        .map((lost) => `${lost}=${getCorrectDecision(notes, lost)}`)
        .join(' '),
    fencing: (name, screen) => {
      const zoneServers = /Are (.*) powered off .*\n$/u.exec(screen)?.[1]?.split(' and ');
      for (const machine of zoneServers ?? [name]) {
        const [server] = machine.split(' ');
        if (server !== host) changeWorld(`switched_off ${server}`);
      }
      return name;
    },
    partition: () => (wasPartitioned(notes.incident) ? 'not sure' : 'no'),
    backup: (offered) => (offered === '' ? notes.backup : ''),
    recoveryHost: () => notes.recoveryHost,
    token: (role) => readWorld(`disk/${host}/root/${role}-token`),
    repair: () => 'yes',
    options: (_, screen) => {
      const [best] = parsePrimaryCandidates(screen, 'app:n1');
      return best === undefined ? 'no' : `${best.host} ${best.options}`;
    },
    confirmation: (expected) => expected,
  };
}

/**
 * Looks for a prompt at the end of the output. Returns a function that produces the answer, or undefined if there is no
 * prompt. The answer is not produced at once, because answering may power off simulated hosts.
 */
export function findAnswer(answers: Answers, screen: string): (() => string) | undefined {
  for (const [name, pattern] of questions) {
    const match = pattern.exec(screen);
    if (match !== null) return () => answers[name](match[1] ?? '', screen);
  }
  return undefined;
}

/** Returns the right answer when recover.sh asks what to do about a lost host. */
export function getCorrectDecision(notes: Notes, host: string): string {
  const { hosts, condition } = notes.incident;
  const outcome = hosts.find(({ id }) => id === host)?.outcome;
  if (hasLostDisk({ notes }, host)) return outcome === 'gone' ? 'retire' : 'replace';
  return condition === 'quorum kept' && hasDamagedData(host) ? 'reattach' : 'return';
}
