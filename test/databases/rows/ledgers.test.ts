// @module-tag slow
// Histories in which all nodes write the same rows. Equal nodes can be equally wrong, so they are judged by what they
// would hold if every commit had been applied. PLAN_SEEDS=1-300 runs those seeds instead of only the first.

import { expect, test } from 'vitest';
import { createRandom } from '../../tools/random.ts';
import { expectExit } from '../host.ts';
import { hasSpock } from '../real/nodes.ts';
import { seeds } from './history.ts';
import { declareDelta, findChoice, startSurvivors } from './survivors.ts';

const survivors = ['n1', 'n2'] as const;
const tables = ['accounts', 'ledger', 'orders', 'lines', 'payments', 'counters', 'credits', 'docs'];
const schema = `
  CREATE TABLE accounts (id int PRIMARY KEY, balance bigint NOT NULL); ${declareDelta('accounts', 'balance')};
  CREATE TABLE ledger (id uuid PRIMARY KEY DEFAULT gen_random_uuid(), account int REFERENCES accounts, amount int);
  CREATE TABLE orders (id int PRIMARY KEY);
  CREATE TABLE lines (id int PRIMARY KEY, order_id int REFERENCES orders ON DELETE CASCADE, quantity int);
  CREATE TABLE payments (id int PRIMARY KEY, token int UNIQUE); CREATE TABLE counters (id int PRIMARY KEY, hits int);
  CREATE TABLE credits (id int PRIMARY KEY, balance int NOT NULL); ${declareDelta('credits', 'balance')};
  CREATE TABLE docs (id int PRIMARY KEY, views int, body text); ALTER TABLE docs ALTER body SET STORAGE EXTERNAL;
  INSERT INTO credits VALUES (0, 0); INSERT INTO docs VALUES (0, 0, repeat('0 ', 4000));
  INSERT INTO accounts VALUES (0, 0), (1, 0); INSERT INTO orders VALUES (0), (1);
  INSERT INTO lines VALUES (0, 0, 0), (1, 1, 0); INSERT INTO counters VALUES (0, 0), (1, 0)`;

const wrongBalances = `SELECT count(*) FROM accounts AS a
  WHERE balance <> (SELECT coalesce(sum(amount), 0) FROM ledger WHERE account = a.id)`;
const orphans = 'SELECT id FROM lines WHERE order_id NOT IN (TABLE orders) UNION ALL SELECT -1';

const deposit = (account: number, amount: number) =>
  `UPDATE accounts SET balance = balance + ${amount} WHERE id = ${account};
  INSERT INTO ledger (account, amount) VALUES (${account}, ${amount})`;
const hit = (id: number) => `UPDATE counters SET hits = hits + 1 WHERE id = ${id}`;

/** It has no ledger, and always the same amount, so nodes that lack different ones look equal. */
const credit = 'UPDATE credits SET balance = balance + 10';
const creditsAndEdition = "SELECT balance, split_part(body, ' ', 1) FROM credits, docs";

function modelCreditsAndEdition(commits: readonly string[]): string {
  const all = commits.join();
  const editions = all.match(/(?<=body = repeat\(')\d+/gu) ?? ['0'];
  return `${10 * (all.split(credit).length - 1)}|${editions.at(-1)}`;
}

/** Requests on one of two rows. A payment with the same token is a client's retry on another node. */
const listRequests = (row: number, id: number) => [
  deposit(row, 10),
  credit,
  `UPDATE docs SET body = repeat('${id} ', 4000)`,
  'UPDATE docs SET views = views + 1',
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
  const repair = (...options: string[]) =>
    site.repairAndRepeat('--apply', '--also', 'host-3', ...options);

  const commits = drawCommits('n3', 2);
  await site.loseN3(...commits, 'INSERT INTO orders VALUES (2)');
  for (const node of survivors) {
    for (const transaction of drawCommits(node, 3)) {
      const isDiscarded = chance(`discard ${commits.length}`, 15);
      await (isDiscarded ? site.commitDiscarded : commit)(node, transaction);
      commits.push(transaction);
    }
  }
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

  // With the first choice, no rule is broken, and only a complete node's rows are copied.
  const { output } = await repair();
  await Promise.all(stops.map((stop) => stop()));
  for (const node of survivors) await commit(node, 'SELECT 1');
  for (const node of survivors) expect(sql(node, wrongBalances), output).toBe('0');
  expect(earlierOrphans, output).toEqual(expect.arrayContaining(listOrphans()));
  const isComplete = sql('n1', 'SELECT count(*) FROM spock.exception_log') === '0';
  const changed = survivors.filter(
    (node) => sql(node, "SELECT to_regnamespace('plan_recovery')") !== '',
  );
  expect(isComplete ? ['n2'] : [], output).toEqual(expect.arrayContaining(changed));
  const isSettled = isComplete && rowsOf('n1', ...tables) === rowsOf('n2', ...tables);
  expect(output.includes('Undecided'), output).toBe(!isSettled);
  if (isComplete)
    expect(sql('n1', creditsAndEdition), output).toBe(modelCreditsAndEdition(commits));
  if (isSettled) return;

  // The question can be answered, unless the answer has orphans that replication itself has made.
  const plan = stops.length > 0 ? (await repair()).output : output;
  const answer = await repair('--approve', findChoice(plan, 'n1 is right'));
  expect(earlierOrphans, answer.output).toEqual(expect.arrayContaining(listOrphans()));
  if (answer.status !== 0 && earlierOrphans.length > survivors.length) {
    expectExit(answer, 78, 'would violate the foreign key', '--rebuild db1=n2');
    return;
  }
  expectExit(answer, 0);
  site.expectEqual(...tables);
});
