// @module-tag slow

import { spawnSync } from 'node:child_process';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { expectExit } from '../host.ts';
import { asPostgresUser, programs, startNodes } from './nodes.ts';

const notRunning = 3;

async function startPrimary() {
  const node = await startNodes('n1');
  expectExit(await node.call('prepare', 'stop_database_container id'), 0);
  const [, script = ''] = node.cluster.commands.at(-1)?.split(' sh -c ') ?? [];
  const variables = [
    `PGDATA=${join(node.postgresDirectory, 'n1')}`,
    `PATH=${programs}:/usr/bin:/bin`,
  ];
  const argv = [...asPostgresUser, 'env', ...variables, 'sh', '-c', script];
  /** Runs what phase 1 runs in the container. */
  const shutDown = () => spawnSync('env', argv, { cwd: '/' }).status;
  const readState = () => /state: +(.*)/u.exec(node.run('pg_controldata', ['n1']))?.[1];
  return { ...node, shutDown, readState };
}

test('after its shutdown checkpoint, a primary does not wait for the archive', async () => {
  const { sql, stop, start, shutDown, readState } = await startPrimary();
  sql('n1', "ALTER SYSTEM SET archive_mode = on; ALTER SYSTEM SET archive_command = 'sleep 100'");
  stop('n1');
  start('n1');
  sql('n1', 'CREATE TABLE t (); SELECT pg_switch_wal()');
  await expect.poll(shutDown, { timeout: 300_000 }).toBe(notRunning);
  expect(readState()).toBe('shut down');
  start('n1');
  expect(sql('n1', 'SELECT name FROM pg_ls_archive_statusdir()')).toContain('.ready');
});

test('before that checkpoint, it is left running', async () => {
  const { sql, shutDown, readState } = await startPrimary();
  const pid = sql('n1', "SELECT pid FROM pg_stat_activity WHERE backend_type = 'checkpointer'");
  process.kill(Number(pid), 'SIGSTOP');
  expect(shutDown()).toBe(0);
  expect(readState()).toBe('in production');
});
