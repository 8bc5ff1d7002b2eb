// What the operator does about held nodes. That advice stands above a script's last line.

import { changeWorld, readHost } from '../world.ts';
import type { Notes } from './advice.ts';
import { readChoices } from './choices.ts';
import { getOption, recoverOn, type Situation, type Step, setOption } from './operator.ts';

/** Runs the systemctl commands that a script asks for on other hosts. Returns the commands to run before this one again. */
export function followPromotionAdvice(
  { incident, recoveryHost }: Notes,
  { step, status, output }: Situation,
): readonly Step[] {
  for (const [, instance] of output.matchAll(
    /^Now run on \S+ systemctl enable --now patroni-(\S+)/gmu,
  )) {
    changeWorld(`start_patroni ${instance}`);
  }
  // Only the last report on the node counts.
  const report = output.split(/^(?=Promoting |WARNING: app:n1 )/mu).at(-1) ?? '';
  const find = (pattern: RegExp) => pattern.exec(report)?.slice(1) ?? [];
  const isStuck = status === 75 || /^Next: (?:choose the primary|give .* a primary)/mu.test(output);

  const [stopped] = /^Fix: .* Then add --stopped (\S+)/mu.exec(output)?.slice(1) ?? [];
  if (stopped !== undefined) {
    changeWorld(`stop_patroni ${stopped}`);
    const list = [getOption(step, '--stopped') ?? [], stopped].flat().join();
    return [setOption(step, '--stopped', list)];
  }
  const [best] = readChoices(report, 'app:n1');
  if (best !== undefined) {
    return isStuck ? [recoverOn(best.host, best.options), recoverOn(recoveryHost)] : [];
  }
  const [host, named] = find(/run on (\S+): bash recover\.sh --promote (\S+)/u);
  if (host !== undefined && named !== undefined)
    return [recoverOn(host, `--promote ${named}`), recoverOn(recoveryHost)];
  const [forced] = find(/To promote without it: bash recover\.sh --promote (app)$/mu);
  // Only a reattachment gives an instance the new addresses.
  const isCutOff =
    isStuck && incident.rejoin === 'guide' && incident.hosts.some((one) => one.newAddress);
  if (
    forced !== undefined &&
    (incident.replica?.isOperatorImpatient || isCutOff) &&
    getOption(step, '--promote') === undefined
  ) {
    return [recoverOn(step.host, `--promote ${forced}`)];
  }
  const [awaited] = find(
    /(?:stays read-only until \S+|waiting for its data to be checked: run bash recover\.sh) on ([\w-]+)/u,
  );
  if (awaited === undefined || !isStuck || !/(?:no|a) primary|not healthy/u.test(output)) return [];
  const fate = incident.hosts.find(({ id }) => id === awaited)?.fate;
  if (fate === 'gone' || (fate === 'replaced' && readHost(awaited, 'joined') === '')) {
    const gone = [getOption(step, '--replace') ?? [], awaited].flat().join();
    return [setOption({ ...recoverOn(recoveryHost), options: step.options }, '--replace', gone)];
  }
  changeWorld(`visit ${awaited}`);
  return incident.rejoin === 'guide' ? [step] : [recoverOn(awaited), step];
}
