// The recovery host is cut off with a primary. The majority promotes its replica and goes on, and then loses power.

import assert from 'node:assert/strict';
import { setTimeout as sleep } from 'node:timers/promises';
import { parsePrimaryCandidates } from '../../../compiler/drill/operator/choices.ts';
import { createRecoverStep, type Rule } from '../../../compiler/drill/operator/operator.ts';
import { hostOf } from '../cluster.ts';
import { cutOff } from '../partition.ts';
import { lose } from '../stage.ts';
import { queryInstance } from './databases.ts';
import type { Incident } from './incident.ts';

const secondsOfPartition = 80;

export async function partitionThenCutPower(
  { stage, cluster, record }: Incident,
  survivor: string,
  majority: readonly string[],
): Promise<void> {
  const machineOf = (id: string) => hostOf(cluster, id).machine;
  const reconnect = await cutOff(machineOf(survivor), majority.map(machineOf));
  await record(`${survivor} is cut off for ${secondsOfPartition} s`);
  await sleep(secondsOfPartition * 1000);
  await lose(stage, cluster, majority);
  await reconnect();
}

/**
 * The operator keeps the instance with the most commits of its own. Before that, the instances themselves must show
 * that nothing has been discarded, and that the screen does not understate what either choice gives up.
 */
export function choosePrimary(incident: Incident): Rule {
  return async ({ output }) => {
    const scope = /Next: choose the primary of (\S+),/u.exec(output)?.[1];
    if (scope === undefined) return undefined;
    const choices = parsePrimaryCandidates(output, scope);
    const { node, commits } =
      incident.nodes.find(({ id, node }) => `${id}:${node.name}` === scope) ?? assert.fail(output);
    const rowsOn = new Map<string, ReadonlySet<string>>();
    for (const host of node.host_ids) {
      const rows = await queryInstance(incident.cluster, node, host, 'SELECT id FROM writes');
      rowsOn.set(host, new Set(rows));
    }
    const listHolders = (id: string) => node.host_ids.filter((host) => rowsOn.get(host)?.has(id));
    const holders = commits.map(({ id }) => listHolders(id).join());
    assert(!holders.includes(''), `acknowledged rows of ${scope} are on none of its instances`);
    for (const { instanceHost, commits: shown } of choices) {
      const unique = holders.filter((hosts) => hosts === instanceHost).length;
      await incident.record(
        `oracle  | ${unique} of ${commits.length} acknowledged rows of ${scope} are only on ${instanceHost}, where the screen shows ${shown} commits`,
      );
      assert(unique <= shown, output);
    }
    const { host, options } = choices[0] ?? assert.fail(output);
    return [createRecoverStep(host, options)];
  };
}
