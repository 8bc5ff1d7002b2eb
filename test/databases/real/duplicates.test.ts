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
