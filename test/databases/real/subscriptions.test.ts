// @module-tag slow

import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { $ } from 'zx';
import { storeCertificates } from '../cluster.ts';
import { expectExit, startHost } from '../host.ts';
import { startNodes } from './nodes.ts';

test('on systemd, the pg_service.conf of every primary follows the hosts that have moved', async () => {
  const { cluster, call, write } = await startHost('systemd');
  storeCertificates(cluster);
  const listUpdates = async () => {
    expectExit(await call('remove-host-3', 'update_subscription_addresses db1'), 0);
    return cluster.commands.filter((command) => command.includes('pg_service.conf'));
  };
  expect(await listUpdates()).toEqual([]);
  write('plan-recovery/addresses', 'host-2 127.0.0.2 198.51.100.2\n');
  const updates = await listUpdates();
  expect(updates).toHaveLength(3);
  cluster.failingCommand = 'pg_service.conf';
  expectExit(
    await call('remove-host-3', 'update_subscription_addresses db1'),
    0,
    'could not write the new addresses',
  );

  const { sql, start, stop, postgresDirectory } = await startNodes('n1');
  const file = join(postgresDirectory, 'configs/pg_service.conf');
  const describeServices = (address: string) =>
    `[n1]\nhost=127.0.0.20,${address},db\nsslcert=/127.0.0.2/a "b".crt\n\n[n2]\nhost=${address}\n`;
  stop('n1');
  await $({
    cwd: postgresDirectory,
  })`mkdir -m 777 configs data; mv n1 data/pgdata; ln -s data/pgdata n1
    { echo; echo "data_directory = '$PWD/data/pgdata'"; } >>n1/postgresql.conf; install -m 666 /dev/null ${file}`;
  start('n1');
  writeFileSync(file, describeServices('127.0.0.2'));
  for (const update of updates) sql('n1', update.slice(update.lastIndexOf(' -c ') + ' -c '.length));
  expect(readFileSync(file, 'utf8')).toBe(describeServices('198.51.100.2'));
  expect(readFileSync(`${file}.old`, 'utf8')).toBe(describeServices('127.0.0.2'));
});
