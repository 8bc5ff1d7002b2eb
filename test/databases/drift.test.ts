// @module-tag slow

import { expect, test } from 'vitest';
import { type Database, readRecording } from './cluster.ts';
import { expectExit, startHost } from './host.ts';

test('reports a created and a deleted database with their remedies, and changes nothing', {
  tags: ['exhaustive'],
}, async () => {
  const { cluster, call } = await startHost();
  const [, deleted] = readRecording<{ databases: Database[] }>('old-snapshot-list').databases;
  cluster.database = { ...readRecording('healthy-with-replicas'), ...deleted };
  cluster.docker = {
    'service ls': 'id',
    'service inspect': JSON.stringify(readRecording('swarm-services')),
  };
  expectExit(
    await call('from-backup', 'report_database_drift'),
    0,
    'db1 was created after the backup',
  );
  expectExit(
    await call('verify', 'verify_databases'),
    75,
    /db1 +BROKEN .* To adopt its data/u,
    /db2 +BROKEN .* if it was deleted after the backup/u,
    'bash recover.sh --delete-database db2',
  );
  expect(cluster.changes).toEqual([]);
  expect(cluster.commands.join()).not.toMatch(/ (rm|put|del) /u);
});

test.each(['swarm', 'systemd'] as const)(
  '%s: compares the local disk with the backup',
  async (orchestrator) => {
    const { call, write, directory, loseInstanceData } = await startHost(orchestrator);
    loseInstanceData();
    const config = 'instances/db-n1-689qacsi/configs/patroni.yaml';
    write(config, 'namespace: /patroni/\nscope: db:n1\n');
    write(
      'units/patroni-db-n1-689qacsi.service',
      `[Service]\nExecStart=/usr/bin/patroni ${directory}/${config}\n`,
    );
    expectExit(
      await call('from-backup', 'report_database_drift'),
      0,
      'database db was created',
      'db1 has no data on host-1',
    );
  },
);

test('an API error does not make deployed databases look new', async () => {
  const { cluster, call } = await startHost();
  cluster.overrides.set('GET /v1/databases', [500, {}]);
  expectExit(await call('from-backup', 'report_database_drift'), 0, 'could not compare');
});

test('a database that was deleted after the backup is deleted again only if nothing of it is deployed', async () => {
  const { cluster, run, recordStep } = await startHost();
  const forget = () => run('re-add-host-1', '--apply', '--delete-database', 'db1');
  recordStep('from-backup');
  expectExit(await forget(), 0, 'Already done');
  for (const instance of cluster.database.instances) instance.state = 'stopped';
  cluster.docker = {
    'service ls': 'id',
    'service inspect': JSON.stringify(readRecording('swarm-services')),
  };
  expectExit(await forget(), 0, 'Already done');
  cluster.docker = {};
  expectExit(await forget(), 0, 'Delete database db1');
  expect(cluster.changes).toEqual(['DELETE /v1/databases/db1?force=true']);
});

test('a database that is newer than the recovery is not taken for one that the backup lists', async () => {
  const { cluster, run, recordStep } = await startHost();
  recordStep('from-backup');
  for (const instance of cluster.database.instances) instance.state = 'stopped';
  cluster.database.created_at = '2100-01-01T00:00:00Z';
  for (const option of ['--restore-database', '--delete-database']) {
    expectExit(await run('re-add-host-1', '--apply', option, 'db1'), 0, 'Already done');
  }
  expect(cluster.changes).toEqual([]);
});
