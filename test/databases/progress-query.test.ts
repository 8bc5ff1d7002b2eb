// @module-tag slow

// Runs the progress query in a real Postgres, on stand-ins for Spock's catalogs.

import { chmodSync, mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { $ } from 'zx';
import { installDatabases } from '../lab/databases/install.ts';

const { postgres } = await installDatabases();

/** Node n2 has the id of the replication origin, as in Spock. The insert is applied as if it came from there. */
const catalogs = `
CREATE SCHEMA spock;
CREATE TABLE spock.node AS SELECT pg_replication_origin_create('slot') AS node_id, 'n2'::name AS node_name;
CREATE TABLE spock.subscription AS SELECT node_id AS sub_origin, 9::oid AS sub_target, 'slot'::name AS sub_slot_name FROM spock.node;
CREATE TABLE spock.progress AS SELECT 9::oid AS node_id, node_id AS remote_node_id, now() AS remote_commit_ts, '0/20'::pg_lsn AS remote_lsn FROM spock.node;
SELECT pg_replication_origin_session_setup('slot');
BEGIN;
SELECT pg_replication_origin_xact_setup('0/10', to_timestamp(1700000000.25));
CREATE TABLE applied_row ();
COMMIT;
SELECT pg_replication_origin_session_reset();`;

test('finds the position and the last applied commit with the catalogs of Spock 5 and 6', async () => {
  const directory = mkdtempSync(join(tmpdir(), 'progress-'));
  onTestFinished(() => rmSync(directory, { recursive: true }));
  chmodSync(directory, 0o777);
  const asUser = process.getuid?.() === 0 ? ['runuser', '--user', 'nobody', '--'] : ['env'];
  const shell = $({ cwd: directory, quiet: true });
  await shell`${asUser} ${postgres}/initdb --no-sync data`;

  const source = readFileSync('templates/functions/10-databases/progress.sql', 'utf8');
  const query = source.replace(/^--.*/gmu, '').replaceAll('\n', ' ');
  const rename = 'ALTER TABLE spock.progress RENAME remote_lsn TO remote_commit_lsn';
  const input = `${[catalogs, query, rename, query].join('\n')}\n`;
  const settings = ['-c', 'track_commit_timestamp=on', '-c', 'exit_on_error=on'];
  const result = await shell({
    input,
  })`${asUser} ${postgres}/postgres --single -F -D data ${settings} postgres`;

  const answers = [...result.stdout.matchAll(/ = "(\{.*\})"/gu)].map(([, json = '']) =>
    JSON.parse(json),
  );
  const expected = { n2: { lsn: 32, last_applied: '1700000000.250000' } };
  expect(answers).toMatchObject([expected, expected]);
});
