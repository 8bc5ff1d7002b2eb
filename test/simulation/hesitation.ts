// An operator on a terminal who, by seed, declines, presses Ctrl-C, changes an answer, runs on the wrong host and
// returns hours later, while lost hosts power on unasked. After a few of these, they only follow the advice.

import { type Rule, recoverOn, type Step } from '../operator/operator.ts';
import { getClosingLine } from '../operator/rules.ts';
import { createRandom } from '../tools/random.ts';
import { hasLostDisk, type Notes } from './advice.ts';
import { watchConsent } from './consent.ts';
import { changeWorld, controlC, type Result, readHost, readWorld, runOnTerminal } from './world.ts';

const maxHesitations = 4;

export function createHesitantOperator(notes: Notes) {
  const { seed, hosts, replica, condition } = notes.scenario;
  const random = createRandom(seed);
  const hesitations: string[] = [];
  let draws = 0;
  let reported = 0;

  function hesitates(kind: string, percent: number): boolean {
    draws += 1;
    if (hesitations.length >= maxHesitations || !random.chance(`${kind} ${draws}`, percent))
      return false;
    hesitations.push(kind);
    return true;
  }

  function getTrueFate(host: string): string {
    const fate = hosts.find(({ id }) => id === host)?.fate;
    if (hasLostDisk({ notes }, host)) return fate === 'gone' ? 'retire' : 'replace';
    const data = readWorld(`disk/${host}${readHost(host, 'data')}/etcd/member/snap/db`);
    return condition === 'quorum kept' && data.includes('corrupted') ? 'reattach' : 'return';
  }

  /** The operator gives an intact host up for good only if that costs no row which the ledger follows. */
  const isExpendable = (host: string): boolean =>
    !replica?.hosts.includes(host) && condition !== 'new machine';

  function powerOnUnasked(): void {
    for (const { id } of hosts)
      changeWorld(`if may_return ${id}; then switched_on ${id}; tick 20; fi`);
  }

  /** On the wrong host, the operator answers truthfully, and gives no host up. */
  async function converse(host: string, commandLine: string, isAstray: boolean): Promise<Result> {
    const consent = watchConsent(host);
    let regretsAnswer = false;
    let lastScreen = '';

    function chooseFate(lost: string): string {
      const fate = getTrueFate(lost);
      if (isAstray) return '';
      if (!hesitates('wrong-answer', 20)) return fate;
      if (fate !== 'return') return 'return';
      regretsAnswer ||= !isExpendable(lost);
      return 'replace';
    }

    function fence(server: string): string {
      if (isAstray) return 'no';
      if (server !== host) changeWorld(`switched_off ${server}`);
      return server;
    }

    function decide(expected: string, screen: string): string {
      consent.withdraw();
      const beginsRival = isAstray && screen.includes('Restore quorum on');
      if (beginsRival || regretsAnswer || hesitates('decline', 12)) return 'no';
      if (/ and \d+ more {2}/u.test(screen) || hesitates('show', 5)) return 'show';
      if (hesitates('power-on', 15)) powerOnUnasked();
      consent.confirm(screen, expected);
      return expected;
    }

    const questions: readonly (readonly [RegExp, (captured: string, screen: string) => string])[] =
      [
        [/(\S+) \(\S+\) \[return\]: $/u, chooseFate],
        [/To confirm, type (\S+):\n$/u, fence],
        [/kept running\? \[not sure\]: $/u, () => (hesitates('not-sure', 30) ? '' : 'no')],
        [/The backup to restore( \[.*\])?: $/u, (offered) => (offered === '' ? notes.backup : '')],
        [/(The recovery host|On which server) .*: $/u, () => notes.recoveryHost],
        [/join-token (\w+)\):\n$/u, (role) => readWorld(`disk/${host}/root/${role}-token`)],
        [/Apply this plan now\? Type yes: $/u, () => 'yes'],
        [/\? Type (\S+): $/u, decide],
      ];

    const result = await runOnTerminal(host, commandLine, (screen) => {
      lastScreen = screen;
      for (const [question, answer] of questions) {
        const match = question.exec(screen);
        if (match === null) continue;
        consent.check(screen);
        lastScreen = '';
        return hesitates('ctrl-c', 5) ? controlC : answer(match[1] ?? '', screen);
      }
      return undefined;
    });
    consent.check(lastScreen);
    return result;
  }

  /** Returns a command on a host that the advice has not named, or nothing. */
  function goAstray({ host }: Step): Step | undefined {
    const others = hosts.filter(({ id }) => id !== host && readHost(id, 'power') === 'on');
    if (others.length === 0 || !hesitates('wrong-host', 15)) return undefined;
    return recoverOn(random.pick(`host ${draws}`, others).id);
  }

  /** The advice that only an operator on a terminal gets. */
  const resume: Rule = ({ step, status, output }) => {
    const closingLine = getClosingLine(output);
    const absent = /^Quorum is intact\. Start (.*), which/u.exec(closingLine)?.[1]?.split(', ');
    if (absent === undefined && status !== 130 && !closingLine.includes('was not applied'))
      return undefined;
    for (const id of absent ?? []) {
      if (!hasLostDisk({ notes }, id)) changeWorld(`switched_on ${id}; tick 60`);
    }
    if (hesitates('hours-later', 40)) changeWorld('tick 10800');
    if (hesitates('power-on', 30)) powerOnUnasked();
    return [
      absent?.some((id) => getTrueFate(id) !== 'return') ? recoverOn(notes.recoveryHost) : step,
    ];
  };

  /** Returns the hesitations since the last call. */
  function drainHesitations(): readonly string[] {
    const recent = hesitations.slice(reported);
    reported = hesitations.length;
    return recent;
  }

  return { converse, goAstray, resume, drainHesitations };
}
