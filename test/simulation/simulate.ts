// Plays one seed: the operator runs commands and faults strike, until the recovery ends or an invariant breaks.

import {
  checkLostWritesWereReported,
  checkNoSafetyViolation,
  checkNoSecretLeaked,
  checkNoShellErrors,
  checkNoWorkRemains,
  checkOldClusterHasLeader,
  checkRefusalChangedNothing,
  Finding,
  findReportedLosses,
} from '../../compiler/drill/invariants.ts';
import { listRules, type Notes } from '../../compiler/drill/operator/advice.ts';
import {
  confirmFinished,
  createRecoverStep,
  type Ending,
  getOption,
  operate,
  type Rule,
  type Step,
  setOption,
} from '../../compiler/drill/operator/operator.ts';
import { followPromotionAdvice } from '../../compiler/drill/operator/promotion-advice.ts';
import { getClosingLine } from '../../compiler/drill/operator/rules.ts';
import {
  checkLostRowsWereReported,
  checkOkMeansEqualRows,
  startTrackingRows,
  trackRowWarnings,
} from '../../compiler/drill/rows.ts';
import {
  changeWorld,
  listSimulationDirectory,
  type Result,
  readAndClearLines,
  runOnHost,
} from '../../compiler/drill/world.ts';
import { watchBystander } from './bystander.ts';
import { checkFacts } from './facts.ts';
import { createHesitantOperator } from './hesitation.ts';
import { bundlesDirectory, locateScript, offsiteBackup, stageIncident } from './incident.ts';
import { planOldQuorum } from './old-quorum.ts';
import type { Scenario } from './scenario.ts';
import { watchStatus } from './status.ts';

/** Without a fault in between, the same command with the same outcome this often is a circle. */
const repeatLimit = 4;

/** Throws a Finding if an invariant breaks. `print` receives the transcript. */
export async function simulate(scenario: Scenario, print: (text: string) => void): Promise<Ending> {
  stageIncident(scenario);
  const checkBystander = watchBystander(scenario);
  const { firstHost } = scenario;
  const notes: Notes = { incident: scenario, backup: offsiteBackup, recoveryHost: firstHost };
  const reportedLosses = new Set<string>();
  const ledger = startTrackingRows(scenario);
  const formOldQuorum = planOldQuorum(scenario);
  let outcomes: string[] = [];
  let faults: readonly string[] = [];
  const person = scenario.isHesitant ? createHesitantOperator(notes, scenario.seed) : undefined;
  let last = createRecoverStep(firstHost, person === undefined ? getFirstOptions(scenario) : '');
  const watcher =
    person === undefined
      ? undefined
      : watchStatus(
          scenario.hosts.map(({ id }) => id),
          (host) => formatCommand(scenario, notes, createRecoverStep(host, '--status')),
        );

  async function type(step: Step, isAstray = false): Promise<Result> {
    const commandLine = formatCommand(scenario, notes, step);
    const result =
      person !== undefined && step.script === 'recover.sh' && !step.options.includes('--json')
        ? await person.converse(step.host, commandLine, isAstray)
        : runOnHost(step.host, commandLine);
    print(`\n${step.host}# ${commandLine}\n${result.output}(exit status ${result.status})`);
    return result;
  }

  async function run(step: Step): Promise<Result> {
    const detour = person?.goAstray(step);
    if (detour !== undefined) await runAndCheck(detour, true);
    last = step;
    notes.recoveryHost = getOption(step, '--recovery-host') ?? notes.recoveryHost;
    const result = await runAndCheck(step, false);
    // A new machine leaves the recovery to a server that has come back with its data.
    const [, server] =
      /no Control Plane data, but etcd is running on (\S+)/u.exec(result.output) ?? [];
    notes.recoveryHost = server ?? notes.recoveryHost;
    return result;
  }

  async function runAndCheck(step: Step, isAstray: boolean): Promise<Result> {
    const commandLine = formatCommand(scenario, notes, step);
    changeWorld(`visit ${step.host}; tick 15; write_to_clusters`);
    const wasStalled = listSimulationDirectory('pending').some((event) =>
      event.startsWith('resume@'),
    );
    for (const event of person?.rebootUnasked(step) ?? []) print(`FAULT ${event}`);
    await watcher?.askEveryHost(print);
    const result = await type(step, isAstray);
    faults = readAndClearLines('injected');
    const disturbances = [...(person?.drainHesitations() ?? []), ...faults];
    checkNoSafetyViolation(faults.length > 0);
    disturbances.push(...formOldQuorum(result));
    for (const fault of disturbances) print(`FAULT ${fault}`);

    const isPlain = step.script === 'recover.sh' && step.options.length === 0;
    watcher?.checkRun(step.host, result, disturbances.length === 0, isPlain);
    checkNoSecretLeaked(result);
    checkNoShellErrors(result.output);
    checkRefusalChangedNothing(result);
    checkOkMeansEqualRows(result);
    checkFacts(bundlesDirectory);
    trackRowWarnings(ledger, commandLine, result);
    for (const write of findReportedLosses(commandLine, result)) reportedLosses.add(write);

    const outcome = `${step.host} ${commandLine}: ${/^ERROR: .*/mu.exec(result.output)?.[0] ?? getClosingLine(result.output)}`;
    outcomes = disturbances.length > 0 || wasStalled ? [] : [...outcomes, outcome];
    if (
      outcomes.filter((other) => other === outcome).length >= repeatLimit ||
      outcomes.length > 60
    ) {
      throw new Finding(`the advice leads in a circle: ${outcome}`);
    }
    return result;
  }

  const takeDetour: Rule = (situation) => {
    const detour = followPromotionAdvice(notes, situation);
    if (situation.status === 137)
      return resumeAfterKill(situation.step, faults.at(-1)?.split(' ')[0]);
    return detour.length > 0 ? detour : undefined;
  };
  // `run` finds a circle, and knows that a fault interrupts one.
  const rules = [...(person === undefined ? [] : [person.resume]), takeDetour, ...listRules(notes)];
  const ending = await operate({ run, rules, maxCommands: Infinity }, last);

  await watcher?.askEveryHost(print);
  changeWorld('settle_events');
  checkNoSafetyViolation(false);
  checkBystander();
  if (ending === 'finished') checkNoWorkRemains(scenario, notes.recoveryHost);
  else checkOldClusterHasLeader(scenario);
  if (ending === 'finished') checkLostRowsWereReported(ledger);
  checkLostWritesWereReported(scenario, reportedLosses);
  if (ending === 'finished') await confirmFinished(type, last);
  return ending;
}

/** With quorum, the manual says to name the hosts that are lost. */
export function getFirstOptions({ condition, hosts }: Scenario): string {
  if (condition !== 'quorum kept') return '';
  const flags = { returning: '--reattach', replaced: '--replace', gone: '--retire' };
  return Object.entries(flags)
    .flatMap(([outcome, flag]) => {
      const lost = hosts.filter((host) => host.outcome === outcome).map(({ id }) => id);
      return lost.length === 0 ? [] : [`${flag} ${lost.join()}`];
    })
    .join(' ');
}

export function formatCommand(
  scenario: Scenario,
  { recoveryHost, moved }: Notes,
  step: Step,
): string {
  const { host, script } = step;
  const lacksMoves =
    host !== recoveryHost && moved !== undefined && !step.options.includes('--moved');
  const { options } = lacksMoves ? setOption(step, '--moved', moved) : step;
  const path = locateScript(scenario, recoveryHost, script);
  const unattended = scenario.isHesitant ? [] : ['--yes'];
  return ['bash', path, ...(script === 'recover.sh' ? unattended : ['--apply']), ...options].join(
    ' ',
  );
}

/** Every script's header says to run it again if it was interrupted. */
function resumeAfterKill(step: Step, fault: string | undefined): readonly Step[] {
  const { host } = step;
  if (fault === 'power-cut') changeWorld(`rebooted ${host}`);
  if (fault === 'pause') changeWorld('tick 7200');
  return fault === 'undo' ? [{ host, script: 'rollback.sh', options: [] }, step] : [step];
}
