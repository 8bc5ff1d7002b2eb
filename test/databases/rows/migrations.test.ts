// @module-tag slow

import { expect, test } from 'vitest';
import { expectExit } from '../host.ts';
import { hasSpock, startNodes } from '../real/nodes.ts';
import { startSurvivors } from './survivors.ts';

const orders = 'CREATE TABLE orders (id int PRIMARY KEY, amount int, state varchar(10))';

test('a node that has missed a schema change is not ok until that is accepted, even if the schemas look equal', {
  tags: ['exhaustive'],
}, async () => {
  const { loseN3, removeN3, verify, verifyWith } = await startSurvivors(orders);
  await loseN3('ALTER TABLE orders SET (fillfactor = 50)');
  const warning = 'n2 has missed schema changes of n3';
  expectExit(await removeN3(), 0, warning);
  const result = await verify();
  expectExit(result, 0, /db1 +REPAIR/u, warning);
  expect(result.output).not.toMatch(/fillfactor|needs a comparison/u);
  const id = /recover\.sh --accept (\w+)/u.exec(result.output)?.[1];
  expectExit(await verifyWith(`--accept ${id}`), 0, `accepted: ${warning}`);
});

test('the run that finds a discarded schema change does not call the database ok', {
  tags: ['exhaustive'],
}, async () => {
  const { onlyOn, commit, sql, verify, write } = await startSurvivors(orders);
  write('plan-recovery/run/id', 'run.1');
  onlyOn('n2', 'CREATE SEQUENCE public.tickets START 5');
  await commit('n1', 'CREATE SEQUENCE public.tickets', hasSpock ? ['n2'] : []);
  if (!hasSpock)
    sql('n2', "INSERT INTO exception_log (remote_commit_ts, operation) VALUES (now(), 'SQL')");
  expectExit(await verify(), 0, /db1 +REPAIR/u, 'n2 has discarded schema changes');
});

test('queries, bodies and security switches are compared, and a copy of them is equal', {
  tags: ['exhaustive'],
}, async () => {
  const { sql, replicate, rebuild, call } = await startNodes('n1', 'n2');
  await replicate(
    'n1',
    `${orders};
    CREATE VIEW gross AS SELECT id, amount * 119 / 100 AS total FROM orders;
    CREATE VIEW mine AS SELECT id, 'a' AS kind FROM orders WHERE state IN ('new', 'old') AND id BETWEEN 1 AND 5 AND id <> 2
      UNION SELECT 0, 'b' UNION SELECT NULL::int, NULL;
    CREATE FUNCTION public.tax(net int) RETURNS int LANGUAGE sql RETURN net * 19 / 100;
    CREATE FUNCTION public.audit() RETURNS int LANGUAGE plpgsql SECURITY DEFINER AS 'BEGIN RETURN 1; END'`,
  );
  await rebuild('n2');
  const compare = () =>
    call('repair', `read_schema_differences db1 app '{"n1": "db1-n1-n1", "n2": "db1-n2-n2"}'`);
  expect((await compare()).output).not.toContain(' on n');
  sql(
    'n1',
    `SET spock.enable_ddl_replication = off;
    CREATE OR REPLACE VIEW gross AS SELECT id, amount * 107 / 100 AS total FROM orders;
    CREATE OR REPLACE FUNCTION public.tax(net int) RETURNS int LANGUAGE sql RETURN net * 7 / 100;
    ALTER VIEW mine SET (security_invoker = true); ALTER FUNCTION audit() SECURITY INVOKER;
    ALTER TABLE orders FORCE ROW LEVEL SECURITY; CREATE RULE keep AS ON DELETE TO orders DO INSTEAD NOTHING`,
  );
  expectExit(
    await compare(),
    0,
    'the query of public.gross',
    'the body of public.tax',
    'the option security_invoker of public.mine',
    'SECURITY DEFINER of pgedge on n2',
    'the forced row security of public.orders is missing on n2',
    'the rule keep of public.orders',
  );
});
