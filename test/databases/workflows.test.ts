// @module-tag slow

import { expect, test } from 'vitest';
import { expectExit, startHost } from './host.ts';

const taskKey = '/tasks_v2/database/db1/t';
const stateKey = '/resource_state/db1';

async function startWithTask(status: string, type = 'update') {
  const host = await startHost();
  const { cluster } = host;
  const task = { task_id: 't', type, status, database_id: 'db1' };
  const read = (key: string) => JSON.parse(cluster.etcd.get(key) ?? '');
  const write = (key: string, value: object) => cluster.etcd.set(key, JSON.stringify(value));
  write(taskKey, { task: { ...task, workflow_id: 'w', workflow_execution_id: 'e' } });
  write('/databases/db1', { state: 'modifying' });
  cluster.onRequest = () => {
    cluster.task = read(taskKey).task;
    cluster.tasks = [cluster.task];
  };
  const call = (command: string) => host.call('re-add-host-2', `load_databases; ${command}`);
  const wait = () =>
    call('wait_for_task it /v1/databases/db1/tasks/t db1; require_completed_task it');
  return { ...host, read, write, wait, save: () => call('record_cancelled_task_resources db1') };
}

test.each([
  ['update', 'failed'],
  ['node_backup', 'modifying'],
])('a task of type %s whose workflow has crashed is cancelled', async (type, state) => {
  const { read, write, wait } = await startWithTask('running', type);
  write('/workflows/instances/w/e', { finished_at: 'TIME' });
  expectExit(await wait(), 1, 'the Control Plane stopped working on it', 'again to retry');
  expect(read(taskKey).task.status).toBe('canceled');
  expect(read('/databases/db1')).toEqual({ state });
});

test('a task is left alone if its workflow is alive, or cannot be found', {
  tags: ['exhaustive'],
}, async () => {
  const { read, write, wait, useInstalledJq } = await startWithTask('running');
  expectExit(await wait(), 75, 'no progress for 600 s');
  useInstalledJq();
  write('/workflows/instances/w/e', { state: 0 });
  expectExit(await wait(), 75, 'no progress for 600 s');
  expect(read(taskKey).task.status).toBe('running');
});

const encode = (value: object) => btoa(JSON.stringify(value));
const resource = (id: string) => ({
  identifier: { type: id === 'wait' ? 'database.wait_for_sync_event' : 'dir', id },
  attributes: 'secret-1',
});

function started(seid: number, type: string, id: string, existing: readonly string[]) {
  const dir = Object.fromEntries(existing.map((each) => [each, resource(each)]));
  const event = { type, resource: resource(id) };
  const input = { database_id: 'db1', state: { version: '1.2.0', resources: { dir } }, event };
  return { seid, attr: { name: 'ApplyEvent', inputs: [encode(input)] } };
}

const finished = (seid: number, type: string, id: string) => ({
  seid,
  attr: { result: encode({ event: { type, resource: { ...resource(id), attributes: 'new' } } }) },
});

async function startWithHistory(status: string) {
  const host = await startWithTask(status);
  const existing = ['earlier', 'deleted', 'half-deleted', 'half-updated'];
  const history = [
    { attr: {} },
    started(1, 'create', 'earlier', existing.slice(1)),
    finished(1, 'create', 'earlier'),
    started(2, 'create', 'created', existing),
    started(3, 'create', 'half-created', existing),
    started(4, 'delete', 'deleted', existing),
    started(5, 'delete', 'half-deleted', existing),
    started(6, 'update', 'half-updated', existing),
    started(7, 'create', 'wait', existing),
    finished(4, 'delete', 'deleted'),
    finished(2, 'create', 'created'),
    { seid: 7, attr: { result: encode({}) } },
  ];
  for (const [index, event] of history.entries())
    host.write(`/workflows/history_events/w/e/${index}`, { event });
  return host;
}

test('what a cancelled task has changed is recorded, and never over a later state', async () => {
  const { read, write, save, useInstalledJq } = await startWithHistory('canceled');
  useInstalledJq();
  expectExit(await save(), 0, 'Recording what the cancelled task t has changed');
  const error = expect.stringContaining('cancelled');
  const dir = {
    earlier: resource('earlier'),
    created: { ...resource('created'), attributes: 'new' },
    'half-created': { ...resource('half-created'), error, needs_recreate: true },
    'half-deleted': resource('half-deleted'),
    'half-updated': { ...resource('half-updated'), error, needs_recreate: false },
  };
  const state = { version: '1.2.0', resources: { dir } };
  expect(read(stateKey)).toEqual({ database_id: 'db1', state });

  write(stateKey, { state: 'later' });
  expectExit(await save(), 0);
  expect(read(stateKey)).toEqual({ state: 'later' });
});

test.each([
  ['its task is still running', 'running', null, 0],
  ['the history cannot be read', 'canceled', 'history_events', 75],
])('the resource state stays as it is if %s', async (_, status, failingCommand, exitStatus) => {
  const { cluster, read, save } = await startWithHistory(status);
  const before = read(stateKey);
  cluster.failingCommand = failingCommand;
  expectExit(await save(), exitStatus);
  expect(read(stateKey)).toEqual(before);
});
