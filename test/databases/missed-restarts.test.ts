// @module-tag slow

import { expect, test } from 'vitest';
import { expectExit, startHost } from './host.ts';

const opening = 'POST /v1/databases/db1';
const restartOf = (node: string) => `POST /${node}/restart`;

/** On systemd, n2 and n3 are closed, and opening them fails. */
async function failOpening() {
  const { cluster, call, port } = await startHost('systemd');
  cluster.task = { status: 'failed' };

  function reportPendingRestart(node: string, setting: string | null): void {
    const member = {
      api_url: `http://127.0.0.1:${port}/${node}/patroni`,
      pending_restart_reason: setting && { [setting]: { old_value: '6000', new_value: '5432' } },
    };
    cluster.etcd.set(`/patroni/db1:${node}/members/db1-${node}`, JSON.stringify(member));
    cluster.overrides.set(restartOf(node), [200, 'restarted successfully']);
  }

  const action = `{kind: "opening", request: ., nodes: ["n2", "n3"], hosts: [],
    reset_services: [], record_before: {closed: ["n2", "n3"]}, record: {}}`;
  const plan = `jq '{actions: [${action}]}' "$SCRATCH/request.json" >"$SCRATCH/addition-plan.json"`;
  const commands = `job() { ${plan}; open_nodes_to_clients db1; }; load_databases; start_job job db1; wait_for_jobs`;
  return { cluster, reportPendingRestart, open: () => call('re-add-host-1', commands) };
}

test('restarts each closed node that stops the opening, and repeats it', async () => {
  const { cluster, reportPendingRestart, open } = await failOpening();
  reportPendingRestart('n2', 'port');
  cluster.onRequest = (request) => {
    if (request === restartOf('n2')) {
      reportPendingRestart('n2', null);
      reportPendingRestart('n3', 'port');
    }
    if (request === restartOf('n3')) {
      cluster.onRequest = (next) => {
        if (next === opening) cluster.task = { status: 'completed' };
      };
    }
  };
  expectExit(await open(), 0, 'Restarting db1-n2', 'Restarting db1-n3');
  expect(cluster.changes).toEqual([opening, restartOf('n2'), opening, restartOf('n3'), opening]);
});

test.each([
  ['a node that serves clients', 'n1', 'port', 'failed'],
  ['a node for another setting', 'n2', 'shared_buffers', 'failed'],
  ['a node whose opening was cancelled', 'n2', 'port', 'canceled'],
])('does not restart %s', async (_title, node, setting, status) => {
  const { cluster, reportPendingRestart, open } = await failOpening();
  cluster.task = { status };
  reportPendingRestart(node, setting);
  expectExit(await open(), 1, 'the update of db1 failed');
  expect(cluster.changes).toEqual([opening]);
});

test('leaves the restart to the operator if Patroni refuses it', async () => {
  const { cluster, reportPendingRestart, open } = await failOpening();
  reportPendingRestart('n2', 'port');
  cluster.overrides.set(restartOf('n2'), [403, 'Access is denied']);
  expectExit(
    await open(),
    1,
    'could not restart db1-n2',
    'error: 403',
    'systemctl restart patroni-db1-n2',
  );
  expect(cluster.changes).toEqual([opening, restartOf('n2')]);
});

test('gives up after one retry for each node', async () => {
  const { cluster, reportPendingRestart, open } = await failOpening();
  reportPendingRestart('n2', 'port');
  expectExit(await open(), 1, 'the update of db1 failed');
  expect(cluster.changes.filter((change) => change === opening)).toHaveLength(3);
});
