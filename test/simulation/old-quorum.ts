// On systemd without the start guard, an operator who powers the old servers on together causes a split brain.

import { Finding } from '../../compiler/drill/invariants.ts';
import {
  changeWorld,
  type Result,
  readAndClearLines,
  readHost,
} from '../../compiler/drill/world.ts';
import type { Scenario } from './scenario.ts';

/** Returns a function that is shown each run, and strikes once, after the run that has restored quorum. */
export function planOldQuorum({ formsOldQuorum, hosts }: Scenario) {
  let isPending = formsOldQuorum;
  return ({ output }: Result): readonly string[] => {
    if (!isPending || !/^Done: restored quorum$/mu.test(output)) return [];
    isPending = false;
    const returning = hosts.filter(({ outcome }) => outcome === 'returning');
    changeWorld(`${returning.map(({ id }) => `switched_on ${id}`).join('; ')}; tick 20`);
    const [unexpected] = readAndClearLines('violations').filter(
      (line) => !line.startsWith('split brain'),
    );
    if (unexpected !== undefined) throw new Finding(unexpected);
    return ['old-quorum'];
  };
}

/** The servers that have a leader in the old cluster while a restored one has a leader too. */
export function listOldClusterHosts(hosts: readonly string[]): readonly string[] {
  const servers = hosts.filter((host) => readHost(host, 'mode') === 'server');
  const isSplit = servers.some((host) => readHost(host, 'cp') === 'serving');
  return servers.filter((host) => isSplit && readHost(host, 'cp') === 'intact');
}
