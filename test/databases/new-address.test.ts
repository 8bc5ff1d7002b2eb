// @module-tag slow

import { expect, test } from 'vitest';
import { expectExit, startHost } from './host.ts';

const config = 'instances/db1-n1-689qacsi/configs/patroni.yaml';

test('a running instance is restarted once its configuration has the new address', async () => {
  const { cluster, call, read, write } = await startHost();
  const repoint = () =>
    call('new-address', 'set_host_address host-2 198.51.100.2; update_all_patroni_addresses');
  write(config, 'etcd3:\n  hosts:\n  - 127.0.0.2:2379\n  - 127.0.0.20:2379\n');
  expectExit(await repoint(), 0);
  expectExit(await repoint(), 0);
  expect(read(config)).toBe('etcd3:\n  hosts:\n  - 198.51.100.2:2379\n  - 127.0.0.20:2379\n');
  expect(cluster.commands.filter((command) => command.includes(' stop '))).toEqual([
    'docker stop container',
  ]);
});
