// An operator on a terminal who, by seed, declines, presses Ctrl-C, changes an answer, runs on the wrong host and
// returns hours later, while lost hosts power on unasked. After a few of these, they only follow the advice.

import { hasLostDisk, type Notes } from '../../compiler/drill/operator/advice.ts';
import {
  type Answers,
  createAnswers,
  findAnswer,
  getCorrectDecision,
} from '../../compiler/drill/operator/answers.ts';
import { createRecoverStep, type Rule, type Step } from '../../compiler/drill/operator/operator.ts';
import { getClosingLine } from '../../compiler/drill/operator/rules.ts';
import {
  changeWorld,
  controlC,
  type Result,
  readHost,
  runOnTerminal,
} from '../../compiler/drill/world.ts';
import { createRandom } from '../tools/random.ts';
import { watchConsent } from './consent.ts';

const maxHesitations = 4;

export function createHesitantOperator(notes: Notes, seed: number) {
  const { hosts, replica, condition } = notes.incident;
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

    function chooseDecision(lost: string): string {
      const decision = getCorrectDecision(notes, lost);
      if (isAstray) return 'return';
      if (!hesitates('wrong-answer', 20)) return decision;
      if (decision !== 'return') return 'return';
      regretsAnswer ||= !isExpendable(lost);
      return 'replace';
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

    const truthful = createAnswers(notes, host);
    const answers: Answers = {
      ...truthful,
      decision: chooseDecision,
      fencing: isAstray ? () => 'no' : truthful.fencing,
      partition: () => (hesitates('not-sure', 30) ? 'not sure' : 'no'),
      confirmation: decide,
    };

    const result = await runOnTerminal(host, commandLine, (screen) => {
      lastScreen = screen;
      const answer = findAnswer(answers, screen);
      if (answer === undefined) return undefined;
      consent.check(screen);
      lastScreen = '';
      return hesitates('ctrl-c', 5) ? controlC : answer();
    });
    consent.check(lastScreen);
    return result;
  }

  /** Returns a command on a host that the advice has not named, or nothing. */
  function goAstray({ host }: Step): Step | undefined {
    const others = hosts.filter(({ id }) => id !== host && readHost(id, 'power') === 'on');
    if (others.length === 0 || !hesitates('wrong-host', 15)) return undefined;
    return createRecoverStep(random.pick(`host ${draws}`, others).id);
  }

  /** A server of the restored cluster reboots just before the operator types there, so it is still starting. */
  function rebootUnasked({ host }: Step): readonly string[] {
    const isServing = readHost(host, 'mode') === 'server' && readHost(host, 'cp') === 'serving';
    const canRestartAlone = notes.incident.orchestrator === 'systemd' && replica === null;
    if (!isServing || !canRestartAlone || !random.chance(`reboot ${draws}`, 25)) return [];
    changeWorld(
      `cut_power ${host}; event 10 unit-start ${host}; switched_on ${host}; put host/${host}/unit activating`,
    );
    return ['starting'];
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
      absent?.some((id) => getCorrectDecision(notes, id) !== 'return')
        ? createRecoverStep(notes.recoveryHost)
        : step,
    ];
  };

  /** Returns the hesitations since the last call. */
  function drainHesitations(): readonly string[] {
    const recent = hesitations.slice(reported);
    reported = hesitations.length;
    return recent;
  }

  return { converse, goAstray, rebootUnasked, resume, drainHesitations };
}
