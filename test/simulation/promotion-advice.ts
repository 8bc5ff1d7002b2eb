// What the operator does about held nodes. That advice stands above a script's last line.

import { type Command, type Operator, recoverOn } from './operator.ts';
import { changeWorld, type Result, readHost } from './world.ts';

/** Runs the systemctl commands that a script asks for on other hosts. Returns the commands to run before this one again. */
export function followPromotionAdvice(
  { scenario, recoveryHost }: Operator,
  command: Command,
  { status, output }: Result,
): readonly Command[] {
  for (const [, instance] of output.matchAll(
    /^Now run on \S+ systemctl enable --now patroni-(\S+)/gmu,
  )) {
    changeWorld(`start_patroni ${instance}`);
  }
  // Only the last report on the node counts.
  const report = output.split(/^(?=Promoting |WARNING: app:n1 )/mu).at(-1) ?? '';
  const find = (pattern: RegExp) => pattern.exec(report)?.slice(1) ?? [];
  const isStuck = status === 75;

  const [stopped] = /^Fix: .* Then add --stopped (\S+)/mu.exec(output)?.slice(1) ?? [];
  if (stopped !== undefined) {
    changeWorld(`stop_patroni ${stopped}`);
    const list = [command.flags['--stopped'] ?? [], stopped].flat().join();
    return [{ ...command, flags: { ...command.flags, '--stopped': list } }];
  }
  const [host, named] = find(/run on (\S+): bash recover\.sh --promote (\S+)/u);
  if (host !== undefined && named !== undefined)
    return [recoverOn(host, { '--promote': named }), recoverOn(recoveryHost)];
  const [chosen] = find(/^Choose one, for example: bash recover\.sh --promote (\S+)/mu);
  if (chosen !== undefined && isStuck)
    return [recoverOn(command.host, { '--promote': chosen }), command];
  const [forced] = find(/To promote without it: bash recover\.sh --promote (app)$/mu);
  // Only a reattachment gives an instance the new addresses.
  const isCutOff =
    isStuck && scenario.rejoin === 'guide' && scenario.hosts.some((one) => one.newAddress);
  if (
    forced !== undefined &&
    (scenario.replica?.isOperatorImpatient || isCutOff) &&
    command.flags['--promote'] === undefined
  ) {
    return [recoverOn(command.host, { '--promote': forced })];
  }
  const [awaited] = find(
    /(?:stays read-only until \S+|waiting for its data to be checked: run bash recover\.sh) on ([\w-]+)/u,
  );
  if (awaited === undefined || !isStuck || !/no primary|not healthy/u.test(output)) return [];
  const fate = scenario.hosts.find(({ id }) => id === awaited)?.fate;
  if (fate === 'gone' || (fate === 'replaced' && readHost(awaited, 'joined') === '')) {
    const gone = [command.flags['--gone'] ?? [], awaited].flat().join();
    return [recoverOn(recoveryHost, { ...command.flags, '--gone': gone })];
  }
  changeWorld(`visit ${awaited}`);
  return scenario.rejoin === 'guide' ? [command] : [recoverOn(awaited), command];
}
