// @module-tag slow

import { expect, test } from 'vitest';
import { $ } from 'zx';
import { expectExit } from '../host.ts';
import { idOf, startNodes } from './nodes.ts';

const insert = (count: number) => 'INSERT INTO t VALUES (gen_random_uuid());'.repeat(count);
const useTransactionIds = (count: number) =>
  `DO $$ BEGIN FOR i IN 1..${count} LOOP PERFORM pg_current_xact_id(); ROLLBACK; END LOOP; END $$`;

/** n1b takes over behind a partition, while n1 is still a primary. Both end up as held replicas. */
async function fork() {
  const nodes = await startNodes('n1', 'n2');
  const { sql, start, stop, call } = nodes;
  const shell = $({ cwd: nodes.postgresDirectory });
  sql('n1', `CREATE TABLE t (id uuid PRIMARY KEY); ${insert(5)}`);
  nodes.applyFrom('n2', 'n1', Date.now() / 1000, insert(1));
  stop('n2');
  stop('n1');
  await shell`cp -a n1 n1b && touch n1b/standby.signal`;
  start('n1');
  start('n1b');
  sql('n1b', 'SELECT pg_promote()');

  async function showChoice(): Promise<string> {
    for (const instance of ['n1', 'n1b'] as const) {
      stop(instance);
      await shell`touch ${instance}/standby.signal`;
      start(instance);
    }
    nodes.describe('n1', 'n1b');
    const states = `ask_instances 30 db1 postgres '${idOf('n1')} ${idOf('n1b')}' state "\${SQL_INSTANCE_STATE}"`;
    const toVerdict = `jq '{scope: "db1:n1", answered: to_entries | map(.value + {id: .key, host: "h"})}'`;
    const ran = await call('promote', `report_diverged_instances "$(${states} | ${toVerdict})"`);
    expectExit(ran, 0);
    return ran.output;
  }
  return { ...nodes, showChoice };
}

test('each side of a fork shows its own commits, and the one with more WAL is not recommended', {
  tags: ['exhaustive'],
}, async () => {
  const { sql, showChoice } = await fork();
  sql(
    'n1',
    `${insert(1)} BEGIN; SAVEPOINT a; ${insert(1)} SAVEPOINT b; ${insert(1)} COMMIT;
    BEGIN; INSERT INTO t SELECT gen_random_uuid() FROM generate_series(1, 5000); ROLLBACK`,
  );
  sql('n1b', insert(40));
  const screen = await showChoice();
  expect(screen).toMatch(/db1-n1-n1 on h: forked after 20\S+Z, 2 commits of its own since then,/u);
  expect(screen).toMatch(/db1-n1-n1b on h: forked after 20\S+Z, 40 commits of its own since/u);
  expect(screen).toContain('There is no recommendation');
});

test('an instance is recommended if the other has only commits of other nodes', {
  tags: ['exhaustive'],
}, async () => {
  const { sql, applyFrom, showChoice } = await fork();
  applyFrom('n2', 'n1', Date.now() / 1000, insert(1));
  sql('n1b', insert(3));
  const screen = await showChoice();
  expect(screen).toMatch(/db1-n1-n1 on h: .* 0 commits of its own since then and 1 from other/u);
  expect(screen).toContain('Recommended: db1-n1-n1b');
});

test('a fork that is older than the listed commits gives no exact count, and no recommendation', async () => {
  const { sql, showChoice } = await fork();
  sql('n1', `${insert(1)} ${useTransactionIds(110_000)}`);
  sql('n1b', `${useTransactionIds(120_000)}; ${insert(2)}`);
  const screen = await showChoice();
  expect(screen).toContain('db1-n1-n1 on h: forked after an unknown time, at least 0 commits');
  expect(screen).toContain('There is no recommendation');
});
