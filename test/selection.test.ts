// What `npm run test:changed` chooses.

import { expect, test } from 'vitest';
import { getKind, selectTests } from './selection/select.ts';

test.each([
  ['host-1/5-remove.sh', 'remove'],
  ['host-1/7-start-clients.sh', 'start-clients'],
  ['before/watch.sh', 'watch'],
])('%s is a script of the kind %s', (path, kind) => {
  expect(getKind(path)).toBe(kind);
});

test('a changed script selects the tests that run it, and no others', () => {
  const { unit, bats, parts } = selectTests(['repair', 'restore'], []);
  expect(unit).toContain('test/databases/rows/');
  expect(bats).toContain('test/scripts/restore.bats');
  expect(bats).not.toContain('test/monitoring/watch.bats');
  expect(parts).toEqual(['etcd']);
});

test('a changed test selects itself', () => {
  const bats = ['test/scripts/join.bats'];
  expect(selectTests([], bats)).toEqual({ unit: [], bats, parts: [] });
});
