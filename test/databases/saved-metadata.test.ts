import { expect, test } from 'vitest';
import { $ } from 'zx';

test('a node that is away follows a migration that the others have had since its record', async () => {
  const describe = (system: string, table: string, own: string) => ({
    system,
    objects: { table, own },
    subscriptions: {},
    extras: [],
  });
  const saved = { n1: describe('1', 'old', 'a'), n2: describe('2', 'old', 'b') };
  const input = `${JSON.stringify({ metadata: { n1: describe('1', 'new', 'a') }, saved_metadata: saved })} []`;
  const merged = await $({
    input,
  })`jq -nf templates/functions/17-addition/merge-saved-metadata.jq`.json();
  expect(merged).toEqual({ n1: describe('1', 'new', 'a'), n2: describe('2', 'new', 'b') });
});
