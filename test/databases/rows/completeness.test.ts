// @module-tag slow
// Rows are proposed only from a node for which no missed or discarded commit is on record.

import { expect, test } from 'vitest';
import { expectExit } from '../host.ts';
import { hasSpock } from '../real/nodes.ts';
import { declareDelta, findChoice, startSurvivors } from './survivors.ts';

const orders = 'CREATE TABLE orders (id int PRIMARY KEY)';
const sessions = 'CREATE TABLE sessions (id int PRIMARY KEY); INSERT INTO sessions VALUES (1)';
const users = `CREATE TABLE users (id int PRIMARY KEY, email text UNIQUE);
  CREATE TABLE profiles (user_id int PRIMARY KEY REFERENCES users)`;
const [touchSession, logOut] = ['UPDATE sessions SET id = id', 'DELETE FROM sessions'];
const signUp = (id: number, email: string) =>
  `INSERT INTO users VALUES (${id}, '${email}'); INSERT INTO profiles VALUES (${id})`;
const accounts = `CREATE TABLE accounts (id int PRIMARY KEY, balance int NOT NULL);
  ${declareDelta('accounts', 'balance')}; INSERT INTO accounts VALUES (1, 0)`;
const deposit = (amount: number) => `UPDATE accounts SET balance = balance + ${amount}`;
const withSpock = test.runIf(hasSpock);

test('if the node that is ahead has discarded a commit, every table of either is a question', {
  tags: ['exhaustive'],
}, async () => {
  const { loseN3, discardChange, removeN3, verify, rowsOf } = await startSurvivors(
    `${orders}; ${sessions}; CREATE TABLE audit (id int)`,
  );
  await discardChange('n2', 'n1', 'INSERT', 'audit', 7);
  await loseN3(`INSERT INTO orders VALUES (1); ${touchSession}`);
  const refusal = await removeN3();
  expectExit(
    refusal,
    75,
    /No node is known .*n1 has discarded transactions; n2 has missed commits of n3/u,
    ...['audit', 'orders', 'sessions'].map(
      (name) => new RegExp(`public.${name},.* on neither node`, 'u'),
    ),
  );
  expect([rowsOf('n1', 'audit'), rowsOf('n2', 'orders')]).toEqual(['', '']);

  // A table's own choice goes before the one for all.
  const answers = ['n1 is right in all', 'n2 is right: change n1 (1 insert)'];
  const ids = answers.map((text) => findChoice(refusal.output, text));
  expectExit(await removeN3('--approve', ids.join()), 0);
  expect([rowsOf('n1', 'audit'), rowsOf('n2', 'orders')]).toEqual(['(7)', '(1)']);
  expectExit(await verify(), 0, /db1 +ok/u);
});

test('a discard that an earlier comparison has left unsettled still counts', {
  tags: ['exhaustive'],
}, async () => {
  const { discardChange, verify, loseN3, removeN3, rowsOf } = await startSurvivors(orders);
  await discardChange('n2', 'n1', 'INSERT', 'orders', 7);
  expectExit(await verify(), 0, /db1 +REPAIR/u);
  await loseN3('INSERT INTO orders VALUES (1)');
  expectExit(await removeN3(), 75, /No node is known .*n1 has discarded/u);
  expect(rowsOf('n2', 'orders')).toBe('(7)');
});

test('a node that does not log its discards cannot be shown to be complete', {
  tags: ['exhaustive'],
}, async () => {
  const { sql, loseN3, removeN3, rowsOf } = await startSurvivors(orders);
  const scope = hasSpock ? 'SYSTEM' : 'ROLE pgedge'; // only a known setting can be set for the server
  sql('n1', `ALTER ${scope} SET spock.exception_logging = 'none'; SELECT pg_reload_conf()`);
  await loseN3('INSERT INTO orders VALUES (1)');
  expectExit(await removeN3(), 75, 'n1 does not log what it discards');
  expect(rowsOf('n2', 'orders')).toBe('');
});

withSpock('the only copy of a large value is not overwritten by a later update', async () => {
  const { commit, loseN3, removeN3, sql } = await startSurvivors(
    `${sessions}; CREATE TABLE docs (id int PRIMARY KEY, views int, body text);
    ALTER TABLE docs ALTER body SET STORAGE EXTERNAL; INSERT INTO docs VALUES (1, 0, repeat('old', 5000))`,
  );
  const view = 'UPDATE docs SET views = views + 1';
  await loseN3("UPDATE docs SET body = repeat('new', 5000)", logOut);
  for (const transaction of [view, `${view}; ${touchSession}`, logOut])
    await commit('n2', transaction);
  expectExit(await removeN3(), 75, /1 row of public.docs, .* on neither node/u);
  expect(sql('n1', 'SELECT left(body, 3) FROM docs')).toBe('new');
});

withSpock(
  'balances that are equal and wrong stay a question until the owner has answered',
  async () => {
    const { commit, loseN3, removeN3, verify, expectEqual } = await startSurvivors(
      `${sessions}; ${accounts}`,
    );
    await loseN3(deposit(10), logOut);
    for (const transaction of [`${deposit(10)}; ${touchSession}`, logOut])
      await commit('n2', transaction);
    expectEqual('accounts', 'sessions');
    const question = /agree on public.accounts, .* on neither node/u;
    expectExit(await removeN3(), 75, question);
    const again = await removeN3();
    expectExit(again, 75, question);
    expectExit(await removeN3('--approve', findChoice(again.output, 'leave them')), 0);
    expectExit(await verify(), 0, /db1 +ok/u);
  },
);

withSpock.each(['n1', 'n2'] as const)(
  '"%s is right" settles a retried sign-up in one run',
  async (node) => {
    const { commit, loseN3, removeN3, rowsOf, expectEqual } = await startSurvivors(users);
    await loseN3(signUp(31, 'ann'), signUp(32, 'bob'));
    await commit('n2', signUp(21, 'ann'));
    const wanted = rowsOf(node, 'users', 'profiles');
    const choice = findChoice((await removeN3()).output, `${node} is right in all`);
    expectExit(await removeN3('--approve', choice), 0);
    expect(rowsOf(node, 'users', 'profiles')).toBe(wanted);
    expectEqual('users', 'profiles');
  },
);

test('a question includes the tables that foreign keys tie to it, even if no missed commit wrote them', {
  tags: ['exhaustive'],
}, async () => {
  const { onlyOn, loseN3, removeN3, rowsOf } = await startSurvivors(
    `${users}; CREATE TABLE logins (user_id int REFERENCES users)`,
  );
  onlyOn('n2', `${signUp(21, 'ann')}; INSERT INTO logins VALUES (21)`);
  await loseN3("INSERT INTO users VALUES (31, 'ann')");
  const choice = findChoice((await removeN3()).output, 'n1 is right in all');
  expectExit(await removeN3('--approve', choice), 0);
  expect(rowsOf('n2', 'users', 'profiles', 'logins')).toBe('(31,ann)');
});

withSpock.each([
  ['unanswered', 10],
  ['accepted', 5000],
])(
  'an %s difference in a balance does not hide a later discard on the other node',
  async (state, amount) => {
    const { loseN3, forgetN3, commitDiscarded, verify, verifyWith } =
      await startSurvivors(accounts);
    await loseN3();
    forgetN3();
    await commitDiscarded('n1', deposit(10));
    const choice = findChoice((await verify()).output, 'leave it');
    if (state === 'accepted') expectExit(await verifyWith(`--approve ${choice}`), 0, /db1 +ok/u);
    await commitDiscarded('n2', deposit(amount));
    const result = await verify();
    expectExit(result, 0, /public.accounts,.* on neither node/u, /db1 +REPAIR/u);
    expectExit(
      await verifyWith(`--approve ${findChoice(result.output, 'leave them')}`),
      0,
      /db1 +ok/u,
    );
    expectExit(await verifyWith('--compare db1'), 0, /db1 +ok/u);
  },
);

withSpock('a commit that every survivor has discarded is named', async () => {
  const { commitDiscarded, loseN3, forgetN3, verify } = await startSurvivors(orders);
  await commitDiscarded('n3', 'INSERT INTO orders VALUES (7)');
  await loseN3();
  forgetN3();
  expectExit(await verify(), 0, /db1 +REPAIR .*agree on public.orders/su);
});

test('the approval of a balance expires once its node is no longer complete', {
  tags: ['exhaustive'],
}, async () => {
  const { loseN3, discardChange, removeN3 } = await startSurvivors(`${accounts}; ${orders}`);
  await loseN3(deposit(10));
  const choice = findChoice((await removeN3()).output, 'n1 is right');
  await discardChange('n2', 'n1', 'INSERT', 'orders', 7);
  expectExit(await removeN3('--approve', choice), 75, /Undecided: .* public.accounts/u);
});
