// @module-tag slow
// These take real time, because `read` does not go by the fake clock.

import { expect, test } from 'vitest';
import { expectExit, startHost } from './host.ts';

test('a script that is silent says so, but not while the operator types', async () => {
  const call = async (commands: string) => (await startHost()).call('repair', commands);
  const [silent, talking, asking] = await Promise.all([
    call('with_timeout 60 sleep 20 & wait'),
    call('for _ in {1..10}; do command sleep 2; info working; done'),
    call('read_typed_line typed < <(command sleep 20; echo yes); info "got $typed"'),
  ]);
  expectExit(silent, 0, 'Still working (15 s)');
  expectExit(asking, 0, 'got yes');
  expect(talking.output + asking.output).not.toContain('Still working');
});
