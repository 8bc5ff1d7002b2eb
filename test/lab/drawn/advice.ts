// The advice that only drawn incidents meet. The operator knows what has become of each host, and otherwise types what is printed.

import { chmod } from 'node:fs/promises';
import { basename, join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { addOptions, formatStep, type Rule } from '../../../compiler/drill/operator/operator.ts';
import { getClosingLine } from '../../../compiler/drill/operator/rules.ts';
import { hostOf, waitHealthy } from '../cluster.ts';
import { sharedFolderOf, until } from '../machines.ts';
import type { Incident } from '../spock/incident.ts';
import { type Loss, listHostsWith } from './draw.ts';
import { lockedFolder } from './history.ts';
import { getDatabase } from './observe.ts';

export function listDrawnRules(incident: Incident, loss: Loss): readonly Rule[] {
  return [
    startHostsWithQuorum(incident, loss),
    restartHangingClients(incident),
    attendToSilentHosts(incident, loss),
    restartSilentClient(incident),
    startStoppedInstance(incident),
    promoteWithoutLostDisk(loss),
    moveToFresherServer,
    deleteWithoutBackups,
    restoreOrDelete,
    openUnreachableNode,
    unlockRepository(incident, loss),
  ];
}

export const listRemainingHosts = ({ cluster }: Incident, { fates }: Loss): readonly string[] =>
  cluster.hosts.map(({ id }) => id).filter((id) => fates[id] !== 'retired');

/** While quorum holds, a host that has its disk only has to be started. If no disk is lost, triage.sh has the last word. */
function startHostsWithQuorum(incident: Incident, loss: Loss): Rule {
  const { cluster, access, type } = incident;
  return async ({ step, output }) => {
    if (!/Quorum is intact(\. Start|, and no recovery)/u.test(getClosingLine(output)))
      return undefined;
    const off = listHostsWith(loss, 'returns').filter(
      (id) => hostOf(cluster, id).machine.power.pid === null,
    );
    if (off.length === 0) return undefined;
    await access.powerOn(off);
    await waitHealthy(cluster, hostOf(cluster, step.host), off);
    if (listHostsWith(loss, 'replaced', 'retired').length > 0) return [step];
    await type(step.host, 'bash triage.sh');
    return 'quorum returned';
  };
}

/** A host that is off gets its power back. One that is on, and still silent, gets one run of recover.sh. */
function attendToSilentHosts({ cluster, access, attempt }: Incident, loss: Loss): Rule {
  const visited = new Set<string>();
  return async ({ step, output }) => {
    const named = /Fix: wait for (\S+) to start, or run recover\.sh there/u.exec(output)?.[1];
    const hosts = (named?.split(',') ?? []).filter(
      (id) => !visited.has(id) && !listHostsWith(loss, 'replaced', 'retired').includes(id),
    );
    for (const id of hosts) {
      visited.add(id);
      if (hostOf(cluster, id).machine.power.pid === null) await access.powerOn([id]);
      await waitHealthy(cluster, hostOf(cluster, step.host), [id], 45).catch(() =>
        attempt(id, 'bash recover.sh --yes'),
      );
    }
    return hosts.length > 0 ? [step] : undefined;
  };
}

/** On systemd, no script can restart the Control Plane of a client host that hangs on a lost server. */
function restartHangingClients({ cluster, type }: Incident): Rule {
  return async ({ step, output }) => {
    const advice = /Fix: on (\S+), run: (systemctl restart \S+); Postgres/gu;
    const restarts = [...output.matchAll(advice)].filter(
      ([, host = '']) => hostOf(cluster, host).machine.power.pid !== null,
    );
    for (const [, host = '', command = ''] of restarts) {
      await type(host, command);
      await waitHealthy(cluster, hostOf(cluster, step.host), [host]);
    }
    return restarts.length > 0 ? [step] : undefined;
  };
}

/** A wait for a client host that has timed out ends with similar advice. */
function restartSilentClient({ cluster, attempt, type }: Incident): Rule {
  return async ({ step, output }) => {
    const advice =
      /Fix: on (\S+), run bash recover\.sh; if that has nothing to do, restart (\S+\.service) there/u;
    const [, host, unit] = advice.exec(output) ?? [];
    if (host === undefined || hostOf(cluster, host).machine.power.pid === null) return undefined;
    const { output: there } = await attempt(host, 'bash recover.sh --yes');
    if (!there.includes('Done: ')) await type(host, `systemctl restart ${unit}`);
    return [step];
  };
}

/** Only the operator knows that the instance of a new machine will not get its old disk back. */
function promoteWithoutLostDisk({ fates }: Loss): Rule {
  return ({ step, output }) => {
    const advice = /lost for good, promote without it: bash recover\.sh --promote (\S+)/u;
    const database = advice.exec(output)?.[1];
    if (database === undefined || fates[step.host] !== 'replaced') return undefined;
    return step.options.includes(database) ? undefined : [addOptions(step, '--promote', database)];
  };
}

/** The owner starts the instance that they had stopped, if its node has no other. */
function startStoppedInstance({ commands, type }: Incident): Rule {
  return async ({ step, output }) => {
    const url = /Fix: send POST (\S+\/start-instance) /u.exec(output)?.[1];
    const isSentElsewhere = getClosingLine(output).includes('Log in to');
    if (url === undefined || isSentElsewhere || hasStartedInstance(commands)) return undefined;
    await type(step.host, `curl -sS -X POST ${url}`);
    await sleep(30_000);
    return [step];
  };
}

export const hasStartedInstance = (commands: Incident['commands']): boolean =>
  commands.some(({ command }) => command.includes('/start-instance'));

const moveToFresherServer: Rule = ({ step, output }) => {
  const host = /Fix: recover on (\S+) with its/u.exec(output)?.[1];
  return host === undefined ? undefined : [{ ...step, host }];
};

const restoreOrDelete: Rule = ({ step, output }) => {
  const options = /Otherwise add((?: --(?:restore|delete)-database \S+)+)/u.exec(output)?.[1];
  if (options === undefined || formatStep(step).includes(options)) return undefined;
  return [addOptions(step, ...options.trim().split(' '))];
};

/** The owner knows that the repository on which an update has failed has never held a backup. */
const deleteWithoutBackups: Rule = ({ step, output }) => {
  const error = new RegExp(
    `cannot reach the backups of database (\\S+) at \\S+/${lockedFolder}\n.*--delete-database`,
    'u',
  );
  const database = error.exec(output)?.[1];
  if (database === undefined) return undefined;
  const options = step.options
    .join(' ')
    .replace(`--restore-database ${database}`, `--delete-database ${database}`);
  return [{ ...step, options: options.split(' ') }];
};

const openUnreachableNode: Rule = ({ step, output }) => {
  const nodes = /Postgres accepts no query from .*\n.*Fix: .*add --open-node (\S+)/u.exec(
    output,
  )?.[1];
  return nodes === undefined || step.options.includes(nodes)
    ? undefined
    : [addOptions(step, '--open-node', nodes)];
};

/**
 * The owner corrects the repository on which an update has failed, once a script quotes that cause and has no other
 * step to offer. By then, every host must be back: one database never keeps the cluster from its redundancy.
 */
function unlockRepository(incident: Incident, loss: Loss): Rule {
  const { cluster, record } = incident;
  let isLocked = true;
  return async ({ step, status, output }) => {
    const isStuck = status !== 0 && !getClosingLine(output).includes('Log in to');
    if (!isLocked || !isStuck || !output.includes(`/${lockedFolder}/`)) return undefined;
    await waitHealthy(
      cluster,
      hostOf(cluster, step.host),
      listRemainingHosts(incident, loss),
      30,
    ).catch(() => {
      throw new Error(`a database that had failed keeps a host out of the cluster\n${output}`);
    });
    await chmod(join(sharedFolderOf(cluster.network), lockedFolder), 0o777);
    await record('The owner makes the repository writable.');
    isLocked = false;
    const url = /send the spec again with POST (\S+)/u.exec(output)?.[1];
    if (url !== undefined) await sendSpecAgain(incident, step.host, url);
    return [step];
  };
}

async function sendSpecAgain(
  { cluster, type }: Incident,
  host: string,
  url: string,
): Promise<void> {
  await type(
    host,
    `curl -fsS ${url} | jq '{spec}' | curl -fsS -o /dev/null --data-binary @- -H Content-Type:application/json ${url}`,
  );
  await until(`the update of ${basename(url)}`, 600, async () => {
    await sleep(3000);
    return (await getDatabase(cluster, host, basename(url))).state === 'available' || null;
  });
}

export const listDatabasesUpdatedByOwner = (commands: Incident['commands']): readonly string[] =>
  commands
    .filter(({ command }) => command.includes('{spec}'))
    .map(({ command }) => basename(command));
