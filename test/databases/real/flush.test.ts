// @module-tag slow

import { expect, test } from 'vitest';
import { expectExit } from '../host.ts';
import { idOf, startNodes } from './nodes.ts';

test('each instance flushes its disk, and one that cannot is named', {
  tags: ['exhaustive'],
}, async () => {
  const { cluster, call } = await startNodes('n1', 'n2');
  const flush = () => call('re-add-host-1', 'echo "unflushed: $(flush_instance_files db1)."');
  expectExit(await flush(), 0, 'unflushed: .');

  const forward = cluster.forwardQuery;
  cluster.forwardQuery = async (args) =>
    forward === null || args.join().includes(idOf('n2')) ? [500, ''] : forward(args);
  expect((await flush()).output).toContain(`unflushed: ${idOf('n2')}.`);
});
