// Lets the scripted operator play a drill.

import type { DrillBundle } from './bundle.ts';
import type { Incident } from './incident.ts';
import { checkNoShellErrors } from './invariants.ts';
import { listRules, type Notes } from './operator/advice.ts';
import { createAnswers, findAnswer } from './operator/answers.ts';
import {
  createRecoverStep,
  formatStep,
  getOption,
  operate,
  type Rule,
  type Step,
} from './operator/operator.ts';
import { followPromotionAdvice } from './operator/promotion-advice.ts';
import { isFinishedRemotely } from './operator/rules.ts';
import { backupFile, getBundleDirectory } from './stage.ts';
import { changeWorld, type Result, readHost, runOnTerminal } from './world.ts';

/** Lets the scripted operator follow the scripts' advice until the recovery ends. Throws if the operator gets stuck. */
export async function playDrill(
  { plan, isCurrent }: DrillBundle,
  incident: Incident,
  isRemote: boolean,
  print: (text: string) => void,
): Promise<void> {
  const notes: Notes = { incident, backup: backupFile, recoveryHost: incident.firstHost };

  async function typeOnHost(host: string, command: string): Promise<Result> {
    if (readHost(host, 'power') !== 'on') print(`\n(The operator powers ${host} on.)\n`);
    changeWorld(`visit ${host}; tick 15; write_to_clusters`);
    print(`\n${host}# ${command}\n`);
    const answers = createAnswers(notes, host);
    const line = `env --chdir=${getBundleDirectory(plan)} ${command}`;
    const result = await runOnTerminal(host, line, (screen) => findAnswer(answers, screen)?.());
    print(result.output);
    checkNoShellErrors(result.output);
    return result;
  }

  function runStep(step: Step): Promise<Result> {
    notes.recoveryHost = getOption(step, '--recovery-host') ?? notes.recoveryHost;
    return typeOnHost(
      step.host,
      `bash ${formatStep(step)}${step.script === 'recover.sh' ? '' : ' --apply'}`,
    );
  }

  const settleHolds: Rule = (situation) => {
    const detour = followPromotionAdvice(notes, situation);
    return detour.length > 0 ? detour : undefined;
  };

  if (isRemote) {
    const ending = await typeOnHost(incident.firstHost, 'bash remote.sh --power power');
    if (!isFinishedRemotely(ending))
      throw new Error(`remote.sh has ended with status ${ending.status}`);
    return;
  }
  const { output } = await typeOnHost(incident.firstHost, 'bash triage.sh');
  const [unknown] = /^UNKNOWN .*/mu.exec(output) ?? [];
  if (unknown !== undefined && isCurrent) throw new Error(`triage.sh is inconclusive: ${unknown}`);
  const rules = [settleHolds, ...listRules(notes)];
  await operate(
    { run: runStep, rules, maxCommands: 5 + 4 * incident.hosts.length },
    createRecoverStep(incident.firstHost),
  );
}
