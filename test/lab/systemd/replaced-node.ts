// A host with a database node is replaced, while a client that lists it first keeps connecting.

import assert from 'node:assert/strict';
import { setTimeout as sleep } from 'node:timers/promises';
import { findTable } from '../database-table.ts';
import { powerCut, until } from '../machines.ts';
import { enableControlPlane, replaceHost } from './cluster.ts';
import { createDatabase, runSql, runSqlOnAny } from './database.ts';
import { installPostgres } from './machines.ts';
import { assertRecovered, copyBundle, type Incident, runScript } from './operator.ts';

const schema = `create table orders (id uuid primary key default gen_random_uuid(),
  label text generated always as (upper(id::text)) stored);
  create table lines (id int primary key, parent uuid references orders)`;
const orphan =
  'set session_replication_role = replica; insert into lines values (1, gen_random_uuid())';
const insert = 'insert into orders default values';

export async function replaceHostWithNode(incident: Incident): Promise<void> {
  const { cluster, servers, note } = incident;
  const [survivor, , replaced] = servers;
  await createDatabase(
    incident,
    servers.map(({ id }, index) => ({ name: `n${index + 1}`, host_ids: [id] })),
  );
  await runSql(survivor, schema);
  await until('the table', 60, () => runSql(replaced, insert));
  await runScript(incident, survivor, 'before/backup.sh --apply');
  await powerCut(replaced.machine);
  await runScript(incident, survivor, 'recover.sh --yes --replace host-3');
  await replaceHost(cluster, replaced);
  await installPostgres(replaced.machine, cluster.distribution);
  await enableControlPlane(cluster, replaced);
  await copyBundle(cluster, replaced);
  await runScript(incident, replaced, 'recover.sh --yes');

  await runSql(survivor, orphan);
  const failure = await runScript(incident, survivor, 'recover.sh --yes', 1);
  assert.match(failure, /n3 is not receiving.* violates foreign key constraint/u);
  note('the failed copy was reported with its cause');
  await runSql(survivor, 'delete from lines');

  let isFinished = false;
  const addition = runScript(incident, survivor, 'recover.sh --yes').finally(() => {
    isFinished = true;
  });
  const connect = async () => {
    const answers = [];
    while (!isFinished) {
      answers.push(await runSqlOnAny(survivor, [replaced, survivor], insert));
      await sleep(500);
    }
    return answers;
  };
  const [output, answers] = await Promise.all([addition, connect()]);
  const failures = answers.filter((answer) => answer === null).length;
  note([`${failures} of ${answers.length} connections failed`, ...findTable(output)].join('\n'));
  assert.match(output, /shop +ok /u);
  assert.equal(failures, 0);
  const summary = "select count(label), md5(string_agg(label, '' order by id)) from orders";
  await until('equal rows', 30, async () => {
    const results = await Promise.all(servers.map((host) => runSql(host, summary)));
    return (results[0] !== null && new Set(results).size === 1) || null;
  });
  await assertRecovered(incident);
}
