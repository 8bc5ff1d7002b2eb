// @module-tag slow
// The manual's way to the rows of a data directory that was set aside, with its commands as they are written.

import { execFileSync } from 'node:child_process';
import { readFileSync } from 'node:fs';
import { expect, test } from 'vitest';
import { asPostgresUser, programs, startNodes } from './nodes.ts';

const page = readFileSync(
  new URL('../../../templates/manual/no-primary.md', import.meta.url),
  'utf8',
);
const [, section = ''] = page.split('\n## Rows that were set aside\n');
const [, start, exportRows, stop, compare, insert] = section.match(/(?<=```\w+\n)[^`]+/gu) ?? [];

test('the rows that only a crashed instance has reach the primary, and its directory is not changed', async () => {
  const nodes = await startNodes('n1', 'n2');
  const { sql, postgresDirectory: cwd } = nodes;
  const shell = (commands: string) =>
    execFileSync(
      'env',
      [`PATH=${programs}:${process.env.PATH}`, ...asPostgresUser, 'bash', '-ec', commands],
      { cwd, encoding: 'utf8' },
    );
  await nodes.replicate(
    'n1',
    `CREATE SCHEMA shop; CREATE TABLE shop.orders (id int GENERATED ALWAYS AS IDENTITY PRIMARY KEY, item json);
    INSERT INTO shop.orders (item) VALUES ('"shared"')`,
  );
  nodes.stop('n2');
  sql('n1', `INSERT INTO shop.orders (item) VALUES ('"unsent"')`);
  nodes.stop('n1', 'immediate');
  nodes.start('n2');
  shell('mv n1 pgdata.set-aside-TIME');
  const listFiles = "find pgdata.set-aside-* -printf '%p %s %T@\\n'";
  const before = shell(listFiles);

  shell(`${start}\n${exportRows}\n${stop}`);
  expect(sql('n2', `${compare}\n${insert}`)).toBe('2|"unsent"');
  expect(sql('n2', 'SELECT item FROM shop.orders ORDER BY id')).toBe('"shared"\n"unsent"');
  expect(shell(listFiles)).toBe(before);
});
