// How the scripted operator reacts to a database node whose promotion is on hold. This needs its own parsing, because
// the scripts print such advice in the middle of their output, not on the last line.

import { changeWorld, readHost } from '../world.ts';
import type { Notes } from './advice.ts';
import { parsePrimaryCandidates } from './choices.ts';
import { createRecoverStep, getOption, type Situation, type Step, setOption } from './operator.ts';

/**
 * Follows the advice about a held database node, including any systemctl commands for other hosts. Returns the steps to
 * take before the operator repeats the current step.
 */
export function followPromotionAdvice(
  { incident, recoveryHost }: Notes,
  { step, status, output }: Situation,
): readonly Step[] {
  for (const [, instance] of output.matchAll(
    /^Now run on \S+ systemctl enable --now patroni-(\S+)/gmu,
  )) {
    changeWorld(`start_patroni ${instance}`);
  }
  // The output may report on the database node several times. Use only the last report.
  const report = output.split(/^(?=Promoting |WARNING: app:n1 )/mu).at(-1) ?? '';
  const find = (pattern: RegExp) => pattern.exec(report)?.slice(1) ?? [];
  const isStuck = status === 75 || /^Next: (?:choose the primary|give .* a primary)/mu.test(output);

  const [stopped] = /^Fix: .* Then add --stopped (\S+)/mu.exec(output)?.slice(1) ?? [];
  if (stopped !== undefined) {
    changeWorld(`stop_patroni ${stopped}`);
    const list = [getOption(step, '--stopped') ?? [], stopped].flat().join();
    return [setOption(step, '--stopped', list)];
  }
  const [best] = parsePrimaryCandidates(report, 'app:n1');
  if (best !== undefined) {
    return isStuck
      ? [createRecoverStep(best.host, best.options), createRecoverStep(recoveryHost)]
      : [];
  }
  const [host, named] = find(/run on (\S+): bash recover\.sh --promote (\S+)/u);
  if (host !== undefined && named !== undefined)
    return [createRecoverStep(host, `--promote ${named}`), createRecoverStep(recoveryHost)];
  const [forced] = find(/To promote without it: bash recover\.sh --promote (app)$/mu);
  // If addresses have changed and the inventory has `rejoin: guide`, waiting cannot help. An instance learns the new
  // addresses only when its host is reattached, and with that setting no host is ever reattached.
  const isCutOff =
    isStuck && incident.rejoin === 'guide' && incident.hosts.some((one) => one.newAddress);
  if (
    forced !== undefined &&
    (incident.replica?.isOperatorImpatient || isCutOff) &&
    getOption(step, '--promote') === undefined
  ) {
    return [createRecoverStep(step.host, `--promote ${forced}`)];
  }
  const [awaited] = find(
    /(?:stays read-only until \S+|waiting for its data to be checked: run bash recover\.sh) on ([\w-]+)/u,
  );
  if (awaited === undefined || !isStuck || !/(?:no|a) primary|not healthy/u.test(output)) return [];
  const outcome = incident.hosts.find(({ id }) => id === awaited)?.outcome;
  if (outcome === 'gone' || (outcome === 'replaced' && readHost(awaited, 'joined') === '')) {
    const gone = [getOption(step, '--replace') ?? [], awaited].flat().join();
    return [
      setOption({ ...createRecoverStep(recoveryHost), options: step.options }, '--replace', gone),
    ];
  }
  changeWorld(`visit ${awaited}`);
  return incident.rejoin === 'guide' ? [step] : [createRecoverStep(awaited), step];
}
