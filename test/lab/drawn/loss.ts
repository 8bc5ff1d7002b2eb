// Cuts the power of the drawn hosts, and lets the operator recover.

import { copyFile } from 'node:fs/promises';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { hostOf, serversOf, waitHealthy } from '../cluster.ts';
import { copyIn, rootOf } from '../machines.ts';
import { followAdvice } from '../spock/advice.ts';
import type { Access, Incident } from '../spock/incident.ts';
import { secondsToLogIn } from '../spock/shapes.ts';
import { takeBackup } from '../spock/situations.ts';
import { lose } from '../stage.ts';
import { listDrawnRules, listRemainingHosts } from './advice.ts';
import { keepsQuorum, type Loss, listHostsWith } from './draw.ts';
import type { Installation } from './platforms.ts';

const backupOnNewMachine = '/root/backup.tar';

/** A lost host stays off until the advice leads there. Then its machine boots, or a new one does. */
export function createAccess(
  installation: Installation,
  bundle: Incident['bundle'],
  loss: Loss,
): Access {
  const empty = new Set(listHostsWith(loss, 'replaced'));
  const powerOn = async (host: string): Promise<void> => {
    if (loss.fates[host] === 'retired')
      throw new Error(`the advice leads to ${host}, which is retired`);
    await (empty.delete(host) ? installation.replace(host, bundle) : installation.powerOn([host]));
  };
  return {
    queryLocally: installation.queryLocally,
    powerOn: async (hosts) => void (await Promise.all(hosts.map(powerOn))),
  };
}

/** Returns the time of the power cut, once the operator has logged in to the recovery host. */
export async function strike(incident: Incident, { fates, recoveryHost }: Loss): Promise<number> {
  const { stage, cluster, access } = incident;
  const { machine } = hostOf(cluster, recoveryHost);
  const offHostCopy = join(cluster.network.state.directory, 'backup.tar');
  await copyFile(join(rootOf(machine), await takeBackup(incident, recoveryHost)), offHostCopy);
  const lostAt = Date.now();
  await lose(stage, cluster, Object.keys(fates));
  await sleep(secondsToLogIn * 1000);
  if (fates[recoveryHost] !== undefined) await access.powerOn([recoveryHost]);
  if (fates[recoveryHost] === 'replaced') await copyIn(machine, offHostCopy, backupOnNewMachine);
  return lostAt;
}

/** Follows the advice to its end. Returns the screen of the restore plan, which is empty if quorum has held. */
export async function recover(incident: Incident, loss: Loss): Promise<string> {
  const { cluster } = incident;
  const { fates, recoveryHost } = loss;
  const servers = serversOf(cluster).map(({ id }) => id);
  const formatOption = (flag: string, hosts: readonly string[]): string => {
    const others = hosts.filter((host) => host !== recoveryHost);
    return others.length === 0 ? '' : ` ${flag} ${others.join()}`;
  };
  let options =
    formatOption('--replace', listHostsWith(loss, 'replaced')) +
    formatOption('--retire', listHostsWith(loss, 'retired'));
  let screen = '';
  if (!keepsQuorum(servers, loss)) {
    options += formatOption(
      '--fenced',
      servers.filter((host) => fates[host] !== undefined),
    );
    options +=
      fates[recoveryHost] === 'replaced' ? ` --from ${backupOnNewMachine}` : ' --no-partition';
    // --yes shows no screen, so the operator reads it first.
    screen = (
      await incident.attempt(
        recoveryHost,
        `bash recover.sh${options} --save-plan /root/restore-${Date.now()}.json`,
      )
    ).output;
  }
  const lostForGood = listHostsWith(loss, 'replaced', 'retired');
  await followAdvice(incident, recoveryHost, options, {
    rules: listDrawnRules(incident, loss),
    lostForGood,
  });
  await waitHealthy(cluster, hostOf(cluster, recoveryHost), listRemainingHosts(incident, loss), 60);
  return screen;
}
