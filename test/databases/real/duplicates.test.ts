// @module-tag slow

import { expect, test } from 'vitest';
import { expectExit } from '../host.ts';
import { startNodes } from './nodes.ts';

/** A transaction as Spock applies it: with an origin, and the commit time that it had there. */
const apply = (second: number, values: string) =>
  `BEGIN; SELECT pg_replication_origin_xact_setup('0/1', to_timestamp(${second}));
  INSERT INTO "Audit Log" VALUES ${values}; COMMIT;`;

test('rows that were applied twice are found, and the statement keeps those that only look alike', async () => {
  const { sql, replicate, verify, followAdvice } = await startNodes('n1', 'n2');
  await replicate('n1', 'CREATE TABLE "Audit Log" (t text)');
  const transactions = apply(1, "('a'), ('a')") + apply(2, "('a')");
  sql(
    'n2',
    `SELECT pg_replication_origin_create('o'); SELECT pg_replication_origin_session_setup('o');
    ${transactions} ${transactions}`,
  );
  const result = await verify();
  expectExit(result, 75, 'n2 has received rows of public."Audit Log" twice');
  followAdvice(result.output);
  expect(sql('n2', 'SELECT count(*) FROM "Audit Log"')).toBe('3');
  expectExit(await verify(), 0, /db1 +ok/u);
}, 240_000);

test('a copied node loses the rows that it has more often than its source, and no others', async () => {
  const { sql, replicate, rebuild, call } = await startNodes('n1', 'n2', 'n3');
  await replicate(
    'n3',
    `CREATE TABLE "Audit Log" (t text); INSERT INTO "Audit Log" VALUES ('a'), ('b')`,
  );
  await rebuild('n2');
  // n3 sends `a` again, and a second `b` for the first time.
  const origin =
    "SELECT pg_replication_origin_create('o'); SELECT pg_replication_origin_session_setup('o');";
  sql('n2', origin + apply(1, "('a')") + apply(2, "('b')"));
  sql('n1', origin + apply(2, "('b')"));
  expectExit(await call('re-add-host-1', 'complete_node db1 n2'), 0, 'has received twice');
  expect(sql('n2', `SELECT string_agg(t, '' ORDER BY t) FROM "Audit Log"`)).toBe('abb');
}, 240_000);
