// Only a new copy that is closed to clients at that moment is changed without approval.
// @module-tag slow

import { expect, test } from 'vitest';
import { expectExit } from '../host.ts';
import { findChoice, startSurvivors } from './survivors.ts';

/** n2 is a new copy of n1, and has an order of n3 that n1 lacks. */
async function startCopy(state: 'closed' | 'open') {
  const site = await startSurvivors('CREATE TABLE orders (id int PRIMARY KEY)');
  await site.rebuild('n2');
  site.markAsCopy('n2', state);
  expectExit(await site.call('re-add-host-1', 'complete_node db1 n2'), 0);
  site.applyFrom('n3', 'n2', 1, 'INSERT INTO orders VALUES (1)');
  return site;
}

test('an open copy is repaired only on approval, and only in the rows that were shown', {
  tags: ['exhaustive'],
}, async () => {
  const site = await startCopy('open');
  const addition = await site.call(
    're-add-host-1',
    'complete_node db1 n2; repair_rows_of_copied_nodes db1 n2',
  );
  expectExit(addition, 75, 'needs your approval', /SELECT \* FROM ONLY public.orders/u);
  expect(site.rowsOf('n2', 'orders')).toBe('(1)');

  const approve = ({ output }: { output: string }) =>
    site.runScript('repair', '--apply', '--approve', findChoice(output, 'is open to clients'));
  site.applyFrom('n3', 'n2', 2, 'INSERT INTO orders VALUES (2)');
  const refusal = await approve(addition);
  expectExit(refusal, 78, 'needs your approval');
  expectExit(await approve(refusal), 0, 'on n2 (2 deletes)');
});

test('a copy that is opened after the plan was made is not changed', {
  tags: ['exhaustive'],
}, async () => {
  const site = await startCopy('closed');
  const held = await site.lock('n2', 'orders', 'SHARE');
  const repair = site.launch('repair', '--apply');
  await held.untilAwaited();
  site.markAsCopy('n2', 'open');
  held.release();
  expectExit(
    await repair.result,
    78,
    'The repair was rolled back: the changes are not approved',
    'your approval',
  );
  expect(site.rowsOf('n2', 'orders')).toBe('(1)');
});

test('--source-of-truth can name an open copy, which then keeps its rows', {
  tags: ['exhaustive'],
}, async () => {
  const site = await startCopy('open');
  expectExit(await site.runScript('repair', '--apply', '--source-of-truth', 'db1=n2'), 0);
  expect([site.rowsOf('n1', 'orders'), site.rowsOf('n2', 'orders')]).toEqual(['(1)', '(1)']);
});
