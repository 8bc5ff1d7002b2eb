// The day after a recovery: the operator deploys the corrected stack file, with the commands that the scripts have printed.

import { setTimeout as sleep } from 'node:timers/promises';
import { hostOf, waitHealthy } from '../cluster.ts';
import { run, until } from '../machines.ts';
import type { Incident } from './incident.ts';

type Printed = { readonly host: string; readonly command: string };

/** Finds the commands that must precede the deploy, and then the deploy itself. */
export function findDeployCommands(output: string): readonly Printed[] {
  const find = (pattern: RegExp): readonly Printed[] =>
    [...output.matchAll(pattern)].map(([, host = '', command = '']) => ({ host, command }));
  const deploy = find(/Reminder: .* Run on (\S+): (docker stack deploy .*)/gu).at(-1);
  if (deploy === undefined) throw new Error(`no deploy command was printed:\n${output}`);
  return [...find(/Reminder: .* image on (\S+) .* Run there: (docker tag .*)/gu), deploy];
}

/** Afterwards, every host's own API must report every host as healthy. */
export async function deployAsPrinted(incident: Incident, output: string): Promise<void> {
  const { cluster, type, record } = incident;
  let manager = '';
  for (const { host, command } of findDeployCommands(output)) {
    await type(host, command);
    manager = host;
  }
  const { machine } = hostOf(cluster, manager);
  const services = cluster.hosts.map(({ service }) => service);
  // Swarm begins an update after the command has returned. Until then, the old containers look healthy.
  await sleep(15_000);
  await until('the end of the service updates', 300, async () => {
    const inspect = ['docker', 'service', 'inspect', '--format', '{{json .UpdateStatus}}'];
    const { stdout } = await run(machine, [...inspect, ...services]);
    return stdout.includes('"updating"') ? null : true;
  });
  for (const host of cluster.hosts) await waitHealthy(cluster, host, undefined, 180);
  await record(`After the deploy, each of the ${services.length} hosts reports all as healthy.`);
}
