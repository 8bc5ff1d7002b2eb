// A difference that the operator leaves stays accepted, but covers no other difference.
// @module-tag slow

import { expect, test } from 'vitest';
import { expectExit } from '../host.ts';
import { declareDelta, findChoice, type Site, startSurvivors } from './survivors.ts';

const exhaustive = { tags: ['exhaustive'] };
const orders = `CREATE TABLE orders (id int PRIMARY KEY, note text); INSERT INTO orders VALUES (500, 'paid')`;
const accepted = 'which you have accepted';

const compare = (site: Site, ...options: string[]) =>
  site.runScript('repair', '--apply', '--compare', 'db1', ...options);

async function leaveDifference(site: Site) {
  const choice = findChoice((await compare(site)).output, 'leave it as it is');
  expectExit(await compare(site, '--approve', choice), 0, accepted);
}

async function expectQuestion(site: Site) {
  const { output } = await compare(site);
  expect(output).toContain('Undecided: the nodes differ in');
  expect(output).not.toContain(accepted);
}

test('an accepted row may be cleaned up, but no other row takes its place', {
  tags: ['exhaustive'],
}, async () => {
  const site = await startSurvivors(orders);
  site.onlyOn('n2', "INSERT INTO orders VALUES (1, 'test'), (2, 'test')");
  await leaveDifference(site);
  site.onlyOn('n2', 'DELETE FROM orders WHERE id = 1');
  expectExit(await compare(site), 0, `1 row of public.orders, ${accepted}`);
  site.onlyOn('n2', 'DELETE FROM orders');
  expect((await site.verifyWith('--compare db1')).output).toMatch(/db1 +REPAIR/u);
});

test.each([
  ['has other values', 'n2', "UPDATE orders SET note = 'real' WHERE id = 1"],
  ['is on another node too', 'n3', "INSERT INTO orders VALUES (1, 'test')"],
] as const)('an accepted row that %s is asked about again', exhaustive, async (_, node, change) => {
  const site = await startSurvivors(orders);
  site.onlyOn('n2', "INSERT INTO orders VALUES (1, 'test')");
  await leaveDifference(site);
  site.onlyOn(node, change);
  await expectQuestion(site);
});

test('an accepted balance may change, as long as the nodes stay the same amount apart', {
  tags: ['exhaustive'],
}, async () => {
  const site =
    await startSurvivors(`CREATE TABLE accounts (id int PRIMARY KEY, balance numeric NOT NULL, note text);
    ${declareDelta('accounts', 'balance')}; INSERT INTO accounts VALUES (1, 100, 'new')`);
  site.onlyOn('n2', 'UPDATE accounts SET balance = 90');
  await leaveDifference(site);
  await site.commit('n1', "UPDATE accounts SET balance = balance + 0.50, note = 'paid'");
  expectExit(await compare(site), 0, accepted);
  site.onlyOn('n2', 'UPDATE accounts SET balance = balance - 5000');
  await expectQuestion(site);
});

test('a large difference stays accepted while it is the same', exhaustive, async () => {
  const site = await startSurvivors(orders);
  site.onlyOn('n2', 'INSERT INTO orders SELECT generate_series(1001, 9000)');
  await leaveDifference(site);
  expectExit(await compare(site), 0, accepted);
  site.onlyOn('n2', 'DELETE FROM orders WHERE id IN (500, 9000)');
  await expectQuestion(site);
});

test('a new copy inherits the accepted rows of its source', exhaustive, async () => {
  const site = await startSurvivors(orders);
  site.onlyOn('n1', "INSERT INTO orders VALUES (1, 'test')");
  await leaveDifference(site);
  await site.rebuild('n2');
  site.markAsCopy('n2', 'closed');
  const completion = 'complete_node db1 n2; repair_rows_of_copied_nodes db1 n2';
  expectExit(await site.call('re-add-host-1', completion), 0, accepted);
});

test('a number of rows that an earlier release has saved accepts nothing', exhaustive, async () => {
  const site = await startSurvivors(orders);
  site.onlyOn('n2', "INSERT INTO orders VALUES (1, 'test')");
  const verdict = JSON.stringify({ accepted: { 'public.orders': 1 }, gaps: [] });
  expectExit(await site.call('repair', `save_comparison_result db1 '${verdict}'`), 0);
  await expectQuestion(site);
});
