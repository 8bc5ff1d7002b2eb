// `npm run bench:rows`: what comparing and repairing rows costs two Postgres nodes, against a plain checksum.

import { expect, test } from 'vitest';
import { expectExit } from '../databases/host.ts';
import { startSurvivors } from '../databases/rows/survivors.ts';

const million = 1_000_000;
const survivors = ['n1', 'n2'] as const;
const median = (values: readonly number[]) =>
  values.toSorted((a, b) => a - b)[Math.floor(values.length / 2)] ?? 0;

test('rows', async () => {
  const site = await startSurvivors(
    'CREATE TABLE orders (id int PRIMARY KEY, customer int, note text)',
  );
  const { sql, onlyOn, commit, repair, verify } = site;

  async function settle(): Promise<void> {
    for (const node of survivors)
      sql(node, 'SET spock.enable_ddl_replication = off; VACUUM ANALYZE orders; CHECKPOINT');
    for (const node of survivors) await commit(node, 'SELECT 1');
  }

  function fill(nodes: readonly ('n1' | 'n2' | 'n3')[], first: number, last: number): void {
    for (const node of nodes) {
      for (let from = first; from <= last; from += million)
        onlyOn(
          node,
          `INSERT INTO orders SELECT n, n % 1000, md5(n::text) FROM generate_series(${from}, ${Math.min(last, from + million - 1)}) AS n`,
        );
    }
  }

  async function measure(name: string, runs: number, action: () => Promise<unknown>) {
    const samples: { seconds: number; cpu: number }[] = [];
    let memory = 0;
    const sampler = setInterval(() => {
      memory = Math.max(memory, site.measureMemory());
    }, 100);
    for (let run = 0; run < runs; run++) {
      const [started, cpu] = [performance.now(), site.measureCpu()];
      await action();
      samples.push({ seconds: (performance.now() - started) / 1000, cpu: site.measureCpu() - cpu });
    }
    clearInterval(sampler);
    const [seconds, cpu] = [
      median(samples.map((one) => one.seconds)),
      median(samples.map((one) => one.cpu)),
    ];
    console.log(
      `${name.padEnd(42)} ${seconds.toFixed(1)} s, ${cpu.toFixed(2)} CPU s in Postgres, ${memory.toFixed(0)} MB`,
    );
  }

  async function checksum(): Promise<void> {
    const query =
      'SET max_parallel_workers_per_gather = 0; SELECT sum(hashtextextended(t::text, 0)) FROM orders AS t';
    expect(new Set(survivors.map((node) => sql(node, query))).size).toBe(1);
  }
  const compare = async () =>
    expectExit(await repair('--apply', '--compare', 'db1'), 0, 'compared 2 of its 2');
  const verifyOk = async () => expectExit(await verify(), 0, /db1 +ok/u, 'no rows were compared');

  fill([...survivors, 'n3'], 1, million);
  await settle();
  await commit('n3', 'INSERT INTO heartbeat VALUES (1)');
  await site.loseN3("UPDATE orders SET note = 'changed' WHERE id % 100 = 0");
  await measure('1 million rows: repair 1%', 1, async () =>
    expectExit(await repair('--apply', '--also', 'host-3'), 0, '10000 updates'),
  );
  expectExit(await site.removeN3(), 0);
  for (const node of survivors)
    sql(
      node,
      "SELECT pg_drop_replication_slot(slot_name) FROM pg_replication_slots WHERE slot_name ~ 'n3$'",
    );
  await settle();
  await measure('1 million rows: plain checksum', 3, checksum);
  await measure('1 million rows: full comparison', 3, compare);

  onlyOn('n2', 'UPDATE orders SET customer = -1');
  await settle();
  await measure('1 million rows: repair all', 1, async () =>
    expectExit(await repair('--apply', '--source-of-truth', 'db1=n1'), 0, '1000000 updates'),
  );

  fill(survivors, million + 1, 10 * million);
  await settle();
  await measure('10 million rows: plain checksum', 3, checksum);
  await measure('10 million rows: full comparison', 3, compare);

  fill(survivors, 10 * million + 1, 30 * million);
  for (const node of survivors) await commit(node, 'SELECT 1');
  await measure('30 million rows: verification', 5, verifyOk);
  await commit('n1', 'TRUNCATE orders; INSERT INTO orders SELECT generate_series(1, 1000)');
  await measure('1,000 rows: verification', 5, verifyOk);
});
