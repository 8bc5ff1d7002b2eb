// Power cuts on the new servers, at the two moments when the Control Plane has just written their files.

import { setTimeout as sleep } from 'node:timers/promises';
import { ask, type Host, hostOf, serversOf } from '../cluster.ts';
import { powerCut } from '../machines.ts';
import { readRecoveryLog } from '../operator.ts';
import { returnHosts } from '../stage.ts';
import type { Incident } from './incident.ts';

type Task = { readonly type: string; readonly status: string; readonly created_at: string };

/** Polls until the result is defined, which must happen before the operator has finished. */
type Watch = <T>(what: string, pause: number, probe: () => Promise<T | undefined>) => Promise<T>;

/** Cuts the power twice while the operator recovers on the survivor. */
export async function cutPowerOfNewServers(
  incident: Incident,
  survivor: string,
  recover: () => Promise<unknown>,
): Promise<void> {
  const earlierLog = await readRecoveryLog(hostOf(incident.cluster, survivor));
  let isOver = false;
  const watch: Watch = async (what, pause, probe) => {
    for (; !isOver; await sleep(pause)) {
      const seen = await probe();
      if (seen !== undefined) return seen;
    }
    throw new Error(`the recovery has ended without ${what}, so the power was not cut there`);
  };
  const cuts = (async () => {
    await cutAfterJoin(incident, survivor, watch);
    await cutAfterOpening(incident, survivor, earlierLog.length, watch);
  })();
  const recovery = recover().finally(() => {
    isOver = true;
  });
  // If both fail, the recovery's failure is the cause.
  await Promise.allSettled([recovery, cuts]);
  await recovery;
  await cuts;
}

/** The first server to join is then one of two voting members. The operator's command dies with it, and they switch it on again. */
async function cutAfterJoin(
  { cluster, record }: Incident,
  survivor: string,
  watch: Watch,
): Promise<void> {
  const hasJoined = async (host: Host) =>
    /== .* is a healthy voting member/u.test(await readRecoveryLog(host));
  const hosts: Host[] = [];
  for (const host of serversOf(cluster)) {
    if (host.id !== survivor && !(await hasJoined(host))) hosts.push(host);
  }
  // `finish` may continue a recovery that is past its joins.
  if (hosts.length === 0) return;
  const host = await watch(
    'a join',
    20,
    async () => hosts[(await Promise.all(hosts.map(hasJoined))).indexOf(true)],
  );
  await powerCut(host.machine);
  await record(`The lab cuts the power of ${host.id}, which has just joined.`);
}

/** The script goes on meanwhile, on the survivor, and the power returns by itself. */
async function cutAfterOpening(
  { stage, cluster, databases, record }: Incident,
  survivor: string,
  logOffset: number,
  watch: Watch,
): Promise<void> {
  const leader = hostOf(cluster, survivor);
  const [, databaseId, node] = await watch('the opening of a node', 100, async () => {
    const log = (await readRecoveryLog(leader)).slice(logOffset);
    return /Opening ([\w-]+):(\w+)/u.exec(log) ?? undefined;
  });
  // The API rounds times down to seconds.
  const announcedAt = Date.now() - 2000;
  await watch('the update that opens a node', 200, async () => {
    const path = `/v1/databases/${databaseId}/tasks?sort_order=desc&limit=1`;
    const { body } = await ask(cluster, leader, 'GET', path);
    const task = (body as { readonly tasks?: readonly Task[] } | null)?.tasks?.[0];
    const isOpening = task?.type === 'update' && Date.parse(task.created_at) >= announcedAt;
    return (isOpening && task.status === 'completed') || undefined;
  });
  const { nodes = [] } = databases.find(({ id }) => id === databaseId) ?? {};
  const [host = ''] = nodes.find(({ name }) => name === node)?.host_ids ?? [];
  await powerCut(hostOf(cluster, host).machine);
  await record(
    `The lab cuts the power of ${host}, where ${databaseId}/${node} has just been opened.`,
  );
  await returnHosts(stage, cluster, [host]);
}
