// @module-tag slow
// Histories in which all nodes write the same rows. The application's own rules judge them, because equal nodes can be
// equally wrong. PLAN_SEEDS=1-300 runs those seeds instead of only the first.

import { expect, test } from 'vitest';
import { createRandom } from '../../tools/random.ts';
import { expectExit } from '../host.ts';
import { hasSpock } from '../real/nodes.ts';
import { seeds } from './history.ts';
import { declareDelta, startSurvivors } from './survivors.ts';

const survivors = ['n1', 'n2'] as const;
const tables = ['accounts', 'ledger', 'orders', 'lines', 'payments', 'counters'];
const schema = `
  CREATE TABLE accounts (id int PRIMARY KEY, balance bigint NOT NULL); ${declareDelta('accounts', 'balance')};
  CREATE TABLE ledger (id uuid PRIMARY KEY DEFAULT gen_random_uuid(), account int REFERENCES accounts, amount int);
  CREATE TABLE orders (id int PRIMARY KEY);
  CREATE TABLE lines (id int PRIMARY KEY, order_id int REFERENCES orders ON DELETE CASCADE, quantity int);
  CREATE TABLE payments (id int PRIMARY KEY, token int UNIQUE); CREATE TABLE counters (id int PRIMARY KEY, hits int);
  INSERT INTO accounts VALUES (0, 0), (1, 0); INSERT INTO orders VALUES (0), (1);
  INSERT INTO lines VALUES (0, 0, 0), (1, 1, 0); INSERT INTO counters VALUES (0, 0), (1, 0)`;

const wrongBalances = `SELECT count(*) FROM accounts AS a
  WHERE balance <> (SELECT coalesce(sum(amount), 0) FROM ledger WHERE account = a.id)`;
const orphans = 'SELECT id FROM lines WHERE order_id NOT IN (TABLE orders) UNION ALL SELECT -1';

const deposit = (account: number, amount: number) =>
  `UPDATE accounts SET balance = balance + ${amount} WHERE id = ${account};
  INSERT INTO ledger (account, amount) VALUES (${account}, ${amount})`;
const hit = (id: number) => `UPDATE counters SET hits = hits + 1 WHERE id = ${id}`;

/** Requests on one of two rows. A payment with the same token is a client's retry on another node. */
const listRequests = (row: number, id: number) => [
  deposit(row, id),
  hit(row),
  `INSERT INTO orders VALUES (${id}); INSERT INTO lines VALUES (${id}, ${id}, 1)`,
  `DELETE FROM orders WHERE id = ${row}`,
  `INSERT INTO lines SELECT ${id}, id, 1 FROM orders WHERE id = ${row}`,
  `UPDATE lines SET quantity = ${id} WHERE id = ${row}`,
  `INSERT INTO payments VALUES (${id}, ${row}) ON CONFLICT DO NOTHING`,
];

test.runIf(hasSpock).each(seeds)('ledger %i', async (seed) => {
  const { below, chance, pick } = createRandom(seed);
  let id = 10;
  const drawRequest = () => pick(`request ${++id}`, listRequests(below(`row ${id}`, 2), id));
  const drawCommits = (node: string, most: number) =>
    Array.from(
      { length: 1 + below(`commits of ${node}`, most) },
      () => `${drawRequest()}; ${drawRequest()}`,
    );
  const site = await startSurvivors(schema);
  const { sql, commit, rowsOf } = site;
  const repair = (...options: string[]) => site.repair('--apply', '--also', 'host-3', ...options);

  await site.loseN3(...drawCommits('n3', 2), 'INSERT INTO orders VALUES (2)');
  for (const node of survivors)
    for (const transaction of drawCommits(node, 3)) await commit(node, transaction);
  const listOrphans = () =>
    survivors.flatMap((node) =>
      sql(node, orphans)
        .split('\n')
        .map((line) => `${node} ${line}`),
    );
  const earlierOrphans = listOrphans();
  const stops = chance('load', 50)
    ? survivors.map((node) => site.startLoad(node, `${deposit(0, 1)}; ${hit(0)};`))
    : [];

  // Without approval, no rule is broken, and there is a question exactly if the nodes still differ.
  const { output } = await repair();
  await Promise.all(stops.map((stop) => stop()));
  for (const node of survivors) await commit(node, 'SELECT 1');
  for (const node of survivors) expect(sql(node, wrongBalances), output).toBe('0');
  expect(earlierOrphans, output).toEqual(expect.arrayContaining(listOrphans()));
  const isEqual = rowsOf('n1', ...tables) === rowsOf('n2', ...tables);
  expect(output.includes('Undecided'), output).toBe(!isEqual);
  if (isEqual) return;

  // The question can be answered, unless the answer has orphans that replication itself has made.
  const answer = await repair('--source-of-truth', 'db1=n1');
  expect(earlierOrphans, answer.output).toEqual(expect.arrayContaining(listOrphans()));
  if (answer.status !== 0 && earlierOrphans.length > survivors.length) {
    expectExit(answer, 78, 'would violate the foreign key', '--rebuild db1=n2');
    return;
  }
  expectExit(answer, 0);
  site.expectEqual(...tables);
});
