// The recovery host is cut off with a primary. The majority promotes its replica and goes on, and then loses power.

import assert from 'node:assert/strict';
import { randomUUID } from 'node:crypto';
import { setTimeout as sleep } from 'node:timers/promises';
import { parsePrimaryCandidates } from '../../../compiler/drill/operator/choices.ts';
import { type Host, hostOf } from '../cluster.ts';
import { findTable } from '../database-table.ts';
import { until } from '../machines.ts';
import { cutOff } from '../partition.ts';
import { createDatabase, runSql } from './database.ts';
import { bootMachine } from './machines.ts';
import {
  assertRecovered,
  type Incident,
  installTimers,
  loseQuorum,
  runScript,
} from './operator.ts';

/** Inserts rows through the instance on a host until it is stopped, and returns those that were acknowledged. */
function startWriter(host: Host) {
  const rows: string[] = [];
  let isRunning = true;
  const finished = (async () => {
    while (isRunning) {
      const id = randomUUID();
      if ((await runSql(host, `insert into orders values ('${id}')`)) !== null) rows.push(id);
      await sleep(500);
    }
  })();
  const stop = async (): Promise<readonly string[]> => {
    isRunning = false;
    await finished;
    return rows;
  };
  return { rows, stop };
}

async function countMissing(host: Host, acknowledged: readonly string[]): Promise<number> {
  const rows = await until(`the rows on ${host.id}`, 120, () => runSql(host, 'table orders'));
  return acknowledged.filter((id) => !rows.includes(id)).length;
}

export async function recoverAfterPartition(incident: Incident): Promise<void> {
  const { cluster, servers, note } = incident;
  const [stale, newest, third] = servers;
  await createDatabase(incident, [
    { name: 'n1', host_ids: [stale.id, newest.id] },
    { name: 'n2', host_ids: [third.id] },
  ]);
  await runSql(stale, 'create table orders (id uuid primary key)');
  await countMissing(newest, []);
  await installTimers(incident);

  const [before, after] = [startWriter(stale), startWriter(newest)];
  const reconnect = await cutOff(stale.machine, [newest.machine, third.machine]);
  await until('80 commits after the failover', 240, async () => after.rows.length >= 80 || null);
  const ofNewest = await after.stop();
  await loseQuorum(incident);
  await reconnect();

  const acknowledgedBefore = before.rows.length;
  await runScript(incident, stale, 'recover.sh --yes --fenced host-2,host-3');
  await bootMachine(newest.machine);
  await runScript(incident, newest, 'recover.sh --yes');
  await bootMachine(third.machine);
  await runScript(incident, third, 'recover.sh --yes', 3);
  const screen = await runScript(incident, stale, 'recover.sh --yes', 3);
  const ofStale = await before.stop();
  assert.equal(ofStale.length, acknowledgedBefore, 'the stale primary has accepted writes');
  assert.deepEqual(
    [await countMissing(stale, ofStale), await countMissing(newest, ofNewest)],
    [0, 0],
  );

  const [kept, givenUp] = parsePrimaryCandidates(screen, 'shop:n1');
  const onlyOnStale = await countMissing(newest, ofStale);
  assert(kept?.instanceHost === newest.id && kept.commits >= ofNewest.length, screen);
  assert(givenUp !== undefined && givenUp.commits >= onlyOnStale, screen);
  note(`${onlyOnStale} and ${ofNewest.length} acknowledged rows are on one side only:\n${screen}`);

  const choice = `recover.sh --yes ${kept.options}`;
  const report = await runScript(incident, hostOf(cluster, kept.host), choice, 3);
  assert.match(report, /shop +REPAIR .*pgdata\.set-aside/su);
  const approval = /--approve \w+(?= +n1 is right)/u.exec(report)?.[0];
  assert(approval !== undefined, report);
  await runScript(incident, stale, `recover.sh --yes ${approval}`, 3); // the commits that were set aside remain
  for (const host of servers) assert.equal(await countMissing(host, ofNewest), 0, host.id);
  note(['every instance has the rows of the chosen side', ...findTable(report)].join('\n'));
  await assertRecovered(incident);
}
