// An ID stands for the plan that was shown, and is used up once that plan has been applied.
// @module-tag slow

import { expect, test } from 'vitest';
import { expectExit } from '../host.ts';
import { describeResources } from '../postgres.ts';
import {
  declareDelta,
  findChoice,
  findProposal,
  findRepair,
  type Site,
  startSurvivors,
} from './survivors.ts';

const exhaustive = { tags: ['exhaustive'] };
const orders = 'CREATE TABLE orders (id int PRIMARY KEY)';
const accounts = `CREATE TABLE accounts (id int PRIMARY KEY, balance int NOT NULL);
  ${declareDelta('accounts', 'balance')}; INSERT INTO accounts VALUES (1, 0), (2, 0)`;

const compare = (site: Site, ...ids: readonly string[]) =>
  site.runScript(
    'repair',
    '--apply',
    '--compare',
    'db1',
    ...ids.flatMap((id) => ['--approve', id]),
  );

const findN1 = ({ output }: { output: string }) => findChoice(output, 'n1 is right');

test('a used ID deletes neither another row nor the same row again', {
  tags: ['exhaustive'],
}, async () => {
  const site = await startSurvivors(orders);
  site.onlyOn('n2', 'INSERT INTO orders VALUES (1)');
  const id = findN1(await compare(site));
  expectExit(await compare(site, id), 0, 'on n2 (1 delete)');
  for (const order of [2, 1]) {
    site.onlyOn('n2', `DELETE FROM orders; INSERT INTO orders VALUES (${order})`);
    expectExit(await compare(site, id), 0, 'Undecided', `--approve ${id} has been applied`);
    expect(site.rowsOf('n2', 'orders')).toBe(`(${order})`);
  }
});

test('an unused ID covers neither another row nor a later version of its row', {
  tags: ['exhaustive'],
}, async () => {
  const site = await startSurvivors('CREATE TABLE orders (id int PRIMARY KEY, note text)');
  site.onlyOn('n2', 'INSERT INTO orders VALUES (1)');
  const first = findN1(await compare(site));
  site.onlyOn('n2', "UPDATE orders SET note = 'paid'");
  const second = findN1(await compare(site, first));
  site.onlyOn('n2', 'UPDATE orders SET id = 2');
  expectExit(await compare(site, first, second), 0, 'Undecided');
  expect(site.rowsOf('n2', 'orders')).toBe('(2,paid)');
});

test('after --undo, the same plan needs a new ID, which the script offers', {
  tags: ['exhaustive'],
}, async () => {
  const site = await startSurvivors(orders);
  site.onlyOn('n1', 'INSERT INTO orders VALUES (1)');
  const id = findN1(await compare(site));
  const repair = findRepair((await compare(site, id)).output);
  expectExit(await site.runScript('repair', '--apply', '--undo', repair), 0);
  const repeated = await compare(site, id);
  expect(site.rowsOf('n2', 'orders')).toBe('');
  expectExit(await compare(site, id, findN1(repeated)), 0, 'on n2 (1 insert)');
});

test('neither a dry run nor an interrupted repair uses an ID up', {
  tags: ['exhaustive'],
}, async () => {
  const site = await startSurvivors(orders);
  site.onlyOn('n2', 'INSERT INTO orders VALUES (1)');
  const id = findN1(await compare(site));
  expectExit(await site.runScript('repair', '--approve', id), 3);
  const held = await site.lock('n2', 'orders', 'SHARE');
  const run = site.launch('repair', '--apply', '--approve', id);
  await run.untilPrinted('To undo this repair');
  await held.untilAwaited();
  run.interrupt();
  await run.result;
  held.release();
  expect(site.rowsOf('n2', 'orders')).toBe('(1)');
  expectExit(await compare(site, id), 0, 'on n2 (1 delete)');
});

test('an open-ended choice for balances covers more updates, but no delete, and only once', {
  tags: ['exhaustive'],
}, async () => {
  const site = await startSurvivors(accounts);
  site.onlyOn('n2', 'UPDATE accounts SET balance = 5 WHERE id = 1');
  const id = findChoice((await compare(site)).output, 'n1 is right: change n2 (1 update), and');
  site.onlyOn('n2', 'UPDATE accounts SET balance = 7; INSERT INTO accounts VALUES (3, 0)');
  expectExit(await compare(site, id), 0, /Undecided.*\(open-ended\)/su);
  site.onlyOn('n2', 'DELETE FROM accounts WHERE id = 3');
  expectExit(await compare(site, id), 0, 'on n2 (2 updates)');
  site.onlyOn('n2', 'UPDATE accounts SET balance = 9 WHERE id = 1');
  expectExit(await compare(site, id), 0, 'Undecided');
  expect(site.rowsOf('n2', 'accounts')).toBe('(1,9) (2,0)');
});

test('the first choice shows its rows, and covers more discarded inserts, but no delete', {
  tags: ['exhaustive'],
}, async () => {
  const site = await startSurvivors(`${orders}; INSERT INTO orders VALUES (9)`);
  const remove = (...options: string[]) => site.runScript('remove-host-3', '--apply', ...options);
  await site.loseN3('INSERT INTO orders VALUES (1)');
  const { output } = await remove();
  expect(output).toContain('This choice is open-ended');
  expect(site.sql('n1', /SELECT \* FROM .*/u.exec(output)?.[0] ?? '')).toBe('1');

  await site.discardChange('n1', 'n2', 'INSERT', 'orders', 2);
  const grown = await site.runScript('remove-host-3', '--approve', findProposal(output));
  expectExit(grown, 3, /n2 +public.orders +1 +0 +0 +discarded/u);
  await site.discard('n1', 'n2', 9);
  const refusal = await remove('--approve', findProposal(output));
  expectExit(refusal, 75, 'needs your approval');
  expect(site.rowsOf('n2', 'orders')).toBe('(9)');
  expectExit(await remove('--approve', findProposal(refusal.output)), 0, '(2 inserts, 1 delete)');
});

test('a row that begins to differ during an approved repair is asked about', {
  tags: ['exhaustive'],
}, async () => {
  const site = await startSurvivors(`${orders}; INSERT INTO orders VALUES (9)`);
  await site.loseN3('INSERT INTO orders VALUES (1)');
  const id = findProposal((await site.runScript('remove-host-3', '--apply')).output);
  const held = await site.lock('n2', 'orders', 'SHARE');
  const removal = site.launch('remove-host-3', '--apply', '--approve', id);
  await held.untilAwaited();
  const discarded = site.discard('n1', 'n2', 9);
  held.release();
  await discarded;
  expectExit(await removal.result, 75, 'on n2 (1 insert)', 'needs your approval');
  expect(site.rowsOf('n2', 'orders')).toBe('(1) (9)');
});

test('IDs pass through the removal and verification, and each is applied once', {
  tags: ['exhaustive'],
}, async () => {
  const site = await startSurvivors(`${orders}; CREATE TABLE notes (id int PRIMARY KEY)`);
  site.onlyOn('n2', 'INSERT INTO orders VALUES (7); INSERT INTO notes VALUES (1)');
  await site.loseN3('INSERT INTO orders VALUES (1)');
  const { output } = await site.runScript('remove-host-3', '--apply');
  const ids = `${findProposal(output)},${findChoice(output, 'n1 is right')}`;
  const removal = await site.runScript('remove-host-3', '--apply', '--approve', ids);
  expectExit(removal, 0, 'on n2 (1 insert, 1 delete)');
  site.forgetN3();
  const verification = await site.verifyWith(`--compare db1 --approve ${ids}`);
  expectExit(verification, 0, /db1 +REPAIR .*1 row of public.notes/u);
  const all = `${ids},${findN1(verification)}`;
  expectExit(await site.verifyWith(`--approve ${all}`), 0, /db1 +ok/u);
  site.expectEqual('orders', 'notes');
});

/** Makes the nodes of another site the database db2 of this one. */
function addAsDb2({ cluster }: Site, other: Site): void {
  const database = JSON.parse(JSON.stringify(other.cluster.database).replaceAll('db1', 'db2'));
  cluster.etcd.set('/database_specs/db2', JSON.stringify(database.spec));
  cluster.etcd.set('/resource_state/db2', describeResources(database));
  cluster.overrides.set('GET /v1/databases', [200, { databases: [cluster.database, database] }]);
  cluster.overrides.set('GET /v1/databases/db2', [200, database]);
  const [toDb1, toDb2] = [cluster.forwardQuery, other.cluster.forwardQuery];
  if (toDb1 === null || toDb2 === null) throw new Error('the sites have no Postgres');
  cluster.forwardQuery = (args) =>
    args.some((arg) => arg.includes('host=postgres-db2'))
      ? toDb2(args.map((arg) => arg.replace('host=postgres-db2', 'host=postgres-db1')))
      : toDb1(args);
}

test('two databases with identical plans each need their own approval', {
  tags: ['exhaustive'],
}, async () => {
  const [first, second] = [await startSurvivors(orders), await startSurvivors(orders)];
  addAsDb2(first, second);
  const loss = { node: 'n2', origin: 'n1', after: Date.now() / 1000, before: 1e11 };
  for (const [name, site] of Object.entries({ db1: first, db2: second })) {
    site.onlyOn('n1', 'INSERT INTO orders VALUES (1)');
    site.onlyOn('n3', 'INSERT INTO orders VALUES (1)');
    first.cluster.etcd.set(`plan-recovery/losses/${name}/n2`, JSON.stringify(loss));
  }
  const repair = (...options: string[]) => first.runScript('repair', '--apply', ...options);
  const listRows = () => [first, second].map((site) => site.rowsOf('n2', 'orders'));
  const { db1, db2 } = JSON.parse((await repair('--json')).stdout).databases;

  expectExit(await repair('--approve', db1.plan_id), 78, `again with --approve ${db2.plan_id}`);
  expect(listRows()).toEqual(['(1)', '']);
  expectExit(await repair('--approve', db1.plan_id, '--approve', db2.plan_id), 0);
  expect(listRows()).toEqual(['(1)', '(1)']);
});

test('the ID that accepts a schema difference is used up too', exhaustive, async () => {
  const site = await startSurvivors(orders);
  const verify = async (...ids: string[]) =>
    (await site.verifyWith(ids.map((id) => `--approve ${id}`).join(' '))).output;
  const findId = (output: string) => findChoice(output, 'If they differ on purpose');
  site.onlyOn('n1', 'ALTER TABLE orders ADD CONSTRAINT positive CHECK (id > 0)');
  const id = findId(await verify());
  expect(await verify(id)).toMatch(/db1 +ok/u);
  site.onlyOn(
    'n1',
    'ALTER TABLE orders DROP CONSTRAINT positive; GRANT SELECT ON orders TO PUBLIC',
  );
  expect(await verify(findId(await verify(id)))).toMatch(/db1 +ok/u);
  site.onlyOn('n1', 'ALTER TABLE orders ADD CHECK (id > 0); REVOKE SELECT ON orders FROM PUBLIC');
  expect(findId(await verify(id))).not.toBe(id);
});
