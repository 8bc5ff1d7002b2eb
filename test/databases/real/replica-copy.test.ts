// @module-tag slow

import { expect, test } from 'vitest';
import { $ } from 'zx';
import { expectExit } from '../host.ts';
import { idOf, programs, startNodes } from './nodes.ts';

test('the copy of a replica does not wait for a spread checkpoint', async () => {
  const { sql, waitUntil, connectTo, cluster, call } = await startNodes('n1');
  cluster.etcd.set('/patroni/db1:n1/leader', idOf('n1'));
  cluster.etcd.set('/patroni/db1:n1/members/new', '{"state": "creating replica"}');
  // At a tenth of a second for each dirty buffer, its checkpoint would take minutes.
  sql('n1', 'CREATE TABLE dirty (n int); INSERT INTO dirty SELECT generate_series(1, 400000)');
  const endWait = () => call('re-add-host-1', 'speed_up_base_backup_checkpoint db1');

  const findCheckpoint = () => sql('n1', 'SELECT checkpoint_lsn FROM pg_control_checkpoint()');
  const before = findCheckpoint();
  expectExit(await endWait(), 0);
  expect(findCheckpoint()).toBe(before);

  const shell = $({ quiet: true, nothrow: true, timeout: '90s' });
  const copy = shell`${programs}/pg_basebackup -d ${connectTo('n1')} --target blackhole -X none`;
  const phase = 'SELECT phase FROM pg_stat_progress_basebackup';
  await waitUntil('n1', phase, 'waiting for checkpoint to finish');
  expectExit(await endWait(), 0);
  expect(await copy.exitCode).toBe(0);
});
