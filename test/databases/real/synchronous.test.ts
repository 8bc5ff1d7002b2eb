// @module-tag slow
// A node has lost its synchronous standby. The scripts leave the setting alone, and say what is waiting.

import { expect, test } from 'vitest';
import { startSurvivors } from '../rows/survivors.ts';
import { hasSpock, startNodes } from './nodes.ts';

const loseStandby = "ALTER SYSTEM SET synchronous_standby_names = 'lost'; SELECT pg_reload_conf()";
const isWaiting = "SELECT count(*) > 0 FROM pg_stat_activity WHERE wait_event = 'SyncRep'";

test.each(['on', 'local'])(
  'verification names it, if the default is %s',
  { tags: ['exhaustive'] },
  async (level) => {
    const { sql, replicate, startLoad, waitUntil, verify } = await startNodes('n1', 'n2');
    await replicate('n1', 'CREATE TABLE t (id int PRIMARY KEY)');
    sql('n1', `ALTER SYSTEM SET synchronous_commit = '${level}'; ${loseStandby}`);
    startLoad('n1', 'SET synchronous_commit = on; INSERT INTO t VALUES (1);');
    await waitUntil('n1', isWaiting, 't');
    const { output } = await verify();
    expect(output).toContain('commits on n1 wait for a synchronous standby (lost)');
    expect(output).not.toContain('Check the Postgres log');
  },
);

test.runIf(hasSpock)('a comparison that cannot catch up names it', async () => {
  const { sql, loseN3, runScript } = await startSurvivors('CREATE TABLE t (id int PRIMARY KEY)');
  await loseN3('INSERT INTO t VALUES (1)');
  sql('n2', loseStandby);
  const { output } = await runScript('remove-host-3', '--apply');
  expect(output).toContain('Commits on n2 wait for a synchronous standby (lost)');
});
