// `npm run bench:rows`: what verifying, comparing and repairing rows costs two Postgres nodes.

import { expect, test } from 'vitest';
import { expectExit } from '../databases/host.ts';
import { type Site, type Survivor, startSurvivors } from '../databases/rows/survivors.ts';

const million = 1_000_000;
const schema = 'CREATE TABLE orders (id int PRIMARY KEY, customer int, note text)';
const survivors = ['n1', 'n2'] as const;
const median = (values: readonly number[]) =>
  values.toSorted((a, b) => a - b)[Math.floor(values.length / 2)] ?? 0;

/** Each node writes its own rows, which is faster than replicating them. The senders still have to read past them. */
async function fill(site: Site, nodes: readonly (Survivor | 'n3')[], first: number, last: number) {
  for (let from = first; from <= last; from += million) {
    const ids = `generate_series(${from}, ${Math.min(last, from + million - 1)})`;
    for (const node of nodes)
      site.onlyOn(node, `INSERT INTO orders SELECT n, n % 1000, md5(n::text) FROM ${ids} AS n`);
    for (const node of nodes) await site.commit(node, 'SELECT 1');
  }
}

async function settle({ sql, commit }: Site): Promise<void> {
  for (const node of survivors)
    sql(node, 'SET spock.enable_ddl_replication = off; VACUUM ANALYZE orders; CHECKPOINT');
  for (const node of survivors) await commit(node, 'SELECT 1');
}

async function removeN3(site: Site): Promise<void> {
  expectExit(await site.removeN3(), 0);
  for (const node of survivors)
    site.sql(
      node,
      "SELECT pg_drop_replication_slot(slot_name) FROM pg_replication_slots WHERE slot_name ~ 'n3$'",
    );
}

async function measure(site: Site, name: string, runs: number, action: () => Promise<unknown>) {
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
  const seconds = median(samples.map((one) => one.seconds));
  const cpu = median(samples.map((one) => one.cpu));
  console.log(
    `${name.padEnd(42)} ${seconds.toFixed(2)} s, ${cpu.toFixed(2)} CPU s in Postgres, ${memory.toFixed(0)} MB`,
  );
}

test('comparison and repair', async () => {
  const site = await startSurvivors(schema);
  const { sql, repair } = site;

  async function checksum(): Promise<void> {
    const query =
      'SET max_parallel_workers_per_gather = 0; SELECT sum(hashtextextended(t::text, 0)) FROM orders AS t';
    expect(new Set(survivors.map((node) => sql(node, query))).size).toBe(1);
  }
  const compare = async () =>
    expectExit(await repair('--apply', '--compare', 'db1'), 0, 'compared 2 of its 2');

  await fill(site, [...survivors, 'n3'], 1, million);
  await settle(site);
  await site.commit('n3', 'INSERT INTO heartbeat VALUES (1)');
  await site.loseN3("UPDATE orders SET note = 'changed' WHERE id % 100 = 0");
  await measure(site, '1 million rows: repair 1%', 1, async () =>
    expectExit(await repair('--apply', '--also', 'host-3'), 0, '10000 updates'),
  );
  await removeN3(site);
  await settle(site);
  await measure(site, '1 million rows: plain checksum', 3, checksum);
  await measure(site, '1 million rows: full comparison', 3, compare);

  site.onlyOn('n2', 'UPDATE orders SET customer = -1');
  await settle(site);
  await measure(site, '1 million rows: repair all', 1, async () =>
    expectExit(await repair('--apply', '--source-of-truth', 'db1=n1'), 0, '1000000 updates'),
  );

  await fill(site, survivors, million + 1, 10 * million);
  await settle(site);
  await measure(site, '10 million rows: plain checksum', 3, checksum);
  await measure(site, '10 million rows: full comparison', 3, compare);
});

test.each([1600, 16_000])('missed job with %i deletes', async (deletes) => {
  const site = await startSurvivors(schema);
  await fill(site, [...survivors, 'n3'], 1, 2.5 * deletes);
  await site.commit('n3', 'INSERT INTO heartbeat VALUES (1)');
  await site.loseN3(`DELETE FROM orders WHERE id <= ${deletes}; UPDATE orders SET customer = -1 WHERE id <= ${1.75 * deletes};
    INSERT INTO orders SELECT generate_series(-${1.5 * deletes}, -1)`);
  await site.commit('n1', 'UPDATE orders SET customer = -2 WHERE id BETWEEN -100 AND -1');
  await measure(site, `${deletes} deletes: plan`, 1, async () =>
    expectExit(await site.repair('--also', 'host-3'), 78, ` ${deletes} `),
  );
});

test('verification', async () => {
  const site = await startSurvivors(schema);
  const verify = async () =>
    expectExit(await site.verify(), 0, /db1 +ok/u, 'no rows were compared');
  await site.loseN3();
  await removeN3(site);

  await fill(site, survivors, 1, 30 * million);
  console.log('The 30 million rows are written');
  await measure(site, '30 million rows: verification', 5, verify);
  await site.commit('n1', 'TRUNCATE orders; INSERT INTO orders SELECT generate_series(1, 1000)');
  await measure(site, '1,000 rows: verification', 5, verify);
});

test.each(['tables', 'partitions'])('schema of many %s', async (kind) => {
  const site = await startSurvivors('');
  await site.loseN3();
  await removeN3(site);
  const columns = `(id int PRIMARY KEY, ${[...'abcdefghi'].map((name) => `${name} int`).join(', ')})`;
  await site.replicate('n1', `CREATE TABLE events ${columns} PARTITION BY LIST (id)`);
  const create = (n: number) =>
    `CREATE TABLE t${n} ${kind === 'tables' ? columns : `PARTITION OF events FOR VALUES IN (${n})`};
    SELECT spock.repset_add_table('default', 't${n}')`;
  let created = 0;
  for (const size of [500, 5000]) {
    for (; created < size; created += 100) {
      const batch = Array.from({ length: 100 }, (_, index) => create(created + index)).join(';');
      for (const node of survivors) site.onlyOn(node, batch);
    }
    for (const node of survivors) {
      site.sql(node, 'SET spock.enable_ddl_replication = off; ANALYZE');
      await site.commit(node, 'SELECT 1');
    }
    await measure(site, `${size} ${kind}: dump of each schema`, 3, async () => {
      for (const node of survivors) site.run('pg_dump', ['--schema-only', site.connectTo(node)]);
    });
    await measure(site, `${size} ${kind}: verification`, 3, async () =>
      expectExit(await site.verify(), 0, /db1 +ok/u),
    );
    await measure(site, `${size} ${kind}: full comparison`, 1, async () =>
      expectExit(await site.repair('--apply', '--compare', 'db1'), 0, `compared ${size + 1} of`),
    );
  }
});
