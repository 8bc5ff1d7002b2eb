// Faults of the Control Plane in the middle of an update, which otherwise happen only by chance.

import { setTimeout as sleep } from 'node:timers/promises';
import { etcdctl, hostOf, mustAnswer } from '../cluster.ts';
import { until } from '../machines.ts';
import type { Incident } from './incident.ts';

type Task = { readonly task_id: string; readonly status: string };

/** Returns the running task once it has created the new instances, and has begun to subscribe them. */
function waitForCopy({ cluster }: Incident, host: string, databaseId: string): Promise<string> {
  const get = (path: string) =>
    mustAnswer(cluster, hostOf(cluster, host), 'GET', `/v1/databases/${databaseId}/${path}`, [200]);
  return until('the copy of a node', 600, async () => {
    const { tasks } = (await get('tasks')) as { readonly tasks: readonly Task[] };
    const id = tasks.find(({ status }) => status === 'running')?.task_id;
    if (id === undefined) return sleep(2000, null);
    const log = JSON.stringify(await get(`tasks/${id}/log?limit=100`));
    return log.includes('creating resource database.subscription') ? id : sleep(2000, null);
  });
}

export async function cancelCopy(incident: Incident, host: string, databaseId: string) {
  const { cluster, record } = incident;
  const id = await waitForCopy(incident, host, databaseId);
  const path = `/v1/databases/${databaseId}/tasks/${id}/cancel`;
  await mustAnswer(cluster, hostOf(cluster, host), 'GET', path, [200]);
  await record(`The lab cancels task ${id}.`);
}

/** The result of a step that was never started ends the workflow as a failed replay does, with its task still running. */
export async function crashCopy(incident: Incident, hostId: string, databaseId: string) {
  const host = hostOf(incident.cluster, hostId);
  const id = await waitForCopy(incident, hostId, databaseId);
  const taskKey = `/tasks_v2/database/${databaseId}/${id}`;
  const { task } = JSON.parse((await etcdctl(host, ['get', '--print-value-only', taskKey])).stdout);
  const activityCompleted = 12;
  const event = { id: 'lab', t: activityCompleted, seid: 1_000_000, attr: {} };
  const key = `/workflows/pending_events/${task.workflow_id}/${task.workflow_execution_id}/lab`;
  await etcdctl(host, ['put', key, JSON.stringify({ event })]);
  await incident.record(`The lab crashes the workflow of task ${id}.`);
}
