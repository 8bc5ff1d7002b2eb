// Plays one seed: the operator runs commands and faults strike, until the recovery ends or an invariant breaks.

import { locateScript, offsiteBackup, stageIncident } from './incident.ts';
import {
  checkFinished,
  checkQuorumReturned,
  checkRefusal,
  checkSecrets,
  checkShellErrors,
  checkViolations,
  checkWrites,
  Finding,
  findReportedLosses,
} from './invariants.ts';
import { type Command, type Ending, followAdvice, type Operator, recoverOn } from './operator.ts';
import { followPromotionAdvice } from './promotion-advice.ts';
import { checkRows, checkVerdict, openLedger, updateLedger } from './rows.ts';
import type { Scenario } from './scenario.ts';
import { changeWorld, drainLines, listWorld, runOnHost } from './world.ts';

/** Without a fault in between, the same command with the same outcome this often is a circle. */
const repeatLimit = 4;

/** Throws a Finding if an invariant breaks. `print` receives the transcript. */
export function simulate(scenario: Scenario, print: (text: string) => void): Ending {
  stageIncident(scenario);
  const { firstHost } = scenario;
  const operator: Operator = {
    scenario,
    backup: offsiteBackup,
    recoveryHost: firstHost,
    agenda: [recoverOn(firstHost, getFirstOptions(scenario))],
    movedOption: {},
  };
  const reportedLosses = new Set<string>();
  const ledger = openLedger(scenario);
  let outcomes: string[] = [];
  let ending: Ending | null = null;

  while (ending === null) {
    const command = operator.agenda[0] ?? recoverOn(operator.recoveryHost);
    operator.recoveryHost = command.flags['--recovery-host'] ?? operator.recoveryHost;
    const commandLine = formatCommand(operator, command);
    changeWorld(`visit ${command.host}; tick 15; write_to_clusters`);
    const wasStalled = listWorld('pending').some((event) => event.startsWith('resume@'));
    const result = runOnHost(command.host, commandLine);
    const faults = drainLines('injected');
    print(`\n${command.host}# ${commandLine}\n${result.output}(exit status ${result.status})`);
    for (const fault of faults) print(`FAULT ${fault}`);

    checkViolations(faults.length > 0);
    checkSecrets(result);
    checkShellErrors(result);
    checkRefusal(result);
    checkVerdict(result);
    updateLedger(ledger, commandLine, result);
    for (const write of findReportedLosses(commandLine, result)) reportedLosses.add(write);

    const outcome = `${command.host} ${commandLine}: ${/^ERROR: .*/mu.exec(result.output)?.[0] ?? result.output.trimEnd().split('\n').at(-1)}`;
    outcomes = faults.length > 0 || wasStalled ? [] : [...outcomes, outcome];
    if (
      outcomes.filter((other) => other === outcome).length >= repeatLimit ||
      outcomes.length > 60
    ) {
      throw new Finding(`the advice leads in a circle: ${outcome}`);
    }

    const detour = followPromotionAdvice(operator, command, result);
    if (result.status === 137) resumeAfterKill(operator, command, faults.at(-1)?.split(' ')[0]);
    else if (detour.length > 0) operator.agenda = [...detour, ...operator.agenda.slice(1)];
    else ending = followAdvice(operator, command, result);
  }

  changeWorld('settle_events');
  checkViolations(false);
  if (ending === 'finished') checkFinished(scenario, operator.recoveryHost);
  else checkQuorumReturned(scenario);
  if (ending === 'finished') checkRows(ledger);
  checkWrites(scenario, reportedLosses);
  return ending;
}

/** With quorum, the manual says to name the host that is lost. */
function getFirstOptions({ condition, hosts }: Scenario): Command['flags'] {
  const lost = hosts.find(({ fate }) => fate !== 'alive');
  if (condition !== 'quorum kept' || lost === undefined) return {};
  return { [lost.fate === 'returning' ? '--reattach' : '--gone']: lost.id };
}

function formatCommand(
  { scenario, recoveryHost, movedOption }: Operator,
  { host, script, flags }: Command,
): string {
  const path = locateScript(scenario, recoveryHost, script);
  return [
    'bash',
    path,
    script === 'recover.sh' ? '--yes' : '--apply',
    ...Object.entries({ ...(host !== recoveryHost && movedOption), ...flags }).flat(),
  ].join(' ');
}

/** Every script's header says to run it again if it was interrupted, so the command stays on the agenda. */
function resumeAfterKill(operator: Operator, { host }: Command, fault: string | undefined): void {
  if (fault === 'power-cut') changeWorld(`rebooted ${host}`);
  if (fault === 'pause') changeWorld('tick 7200');
  if (fault === 'undo')
    operator.agenda = [{ host, script: `undo/undo-on-${host}.sh`, flags: {} }, ...operator.agenda];
}
