// @module-tag slow
// Repairs histories that nobody chose. PLAN_SEEDS=1-300 runs those seeds instead of only the first.

import { execFile } from 'node:child_process';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { promisify } from 'node:util';
import { expect, test } from 'vitest';
import { expectExit } from '../host.ts';
import { hasSpock, programs } from '../real/nodes.ts';
import {
  applyWrites,
  type Contents,
  createTable,
  drawHistory,
  firstConcurrent,
  type Row,
  seeds,
  type Transaction,
} from './history.ts';
import { type Site, type Survivor, startSurvivors } from './survivors.ts';

const toSql = (writes: Transaction) => writes.map(({ sql }) => sql).join('; ');
const formatRows = (rows: readonly Row[]) =>
  rows.map(({ number, value, place, edition }) => `${number}|${value}|${place}|${edition}`).sort();
const format = (contents: Contents, isWanted = (_: Row) => true) =>
  Object.fromEntries(
    [...contents].map(([table, rows]) => [table, formatRows(rows.filter(isWanted))]),
  );
const isOld = ({ number }: Row) => number < firstConcurrent;

function read({ sql }: Site, node: Survivor, tables: readonly { name: string }[]): Contents {
  const query = (name: string) =>
    `SELECT coalesce(json_agg(t), '[]') FROM (SELECT number, value, place, split_part(body, ' ', 1)::int AS edition FROM ${name}) AS t`;
  return new Map(tables.map(({ name }) => [name, JSON.parse(sql(node, query(name)))]));
}

/** Runs statements beside the scripts. */
function runAside({ connectTo }: Site, node: Survivor, statements: readonly string[]) {
  const psql = [
    '-Xq',
    '-v',
    'ON_ERROR_STOP=1',
    connectTo(node),
    ...statements.flatMap((sql) => ['-c', sql]),
  ];
  return statements.length === 0 ? null : promisify(execFile)(join(programs, 'psql'), psql);
}

/** The choices that give each undecided table the rows of n1, by table. */
const listApprovals = (output: string) =>
  [
    ...output.matchAll(
      /Undecided: .* public\.(\w+),.*\n.*--approve (\w+) +(?:n1 is right|leave it)/gu,
    ),
  ].map(([, table = '', id = '']) => ({ table, id }));

test.each(seeds)('history %i', async (seed) => {
  const history = drawHistory(seed, hasSpock);
  const {
    tables,
    start,
    drift,
    missed,
    discarded,
    migration,
    load,
    maintenance,
    interruptionSeconds,
  } = history;
  const site = await startSurvivors(
    `CREATE TYPE public.mood AS ENUM ('calm'); ${tables.map(createTable).join('; ')}`,
  );
  await site.commit('n3', toSql(start));
  for (const node of ['n1', 'n2'] as const) site.onlyOn(node, toSql(drift[node]));
  if (discarded.length > 0) await site.commitDiscarded('n2', toSql(discarded));
  await site.loseN3(...missed.map(toSql), ...(migration === null ? [] : [migration]));
  if (migration !== null) site.onlyOn('n2', migration);

  const lagging = applyWrites(new Map(), [...start, ...drift.n2, ...discarded]);
  const later = [...missed, ...load.n1, ...load.n2].flat();
  const expected = {
    n1: applyWrites(new Map(), [...start, ...drift.n1, ...later]),
    n2: applyWrites(lagging, later),
  };
  const background = Promise.all([
    ...(['n1', 'n2'] as const).map((node) =>
      runAside(
        site,
        node,
        load[node].flatMap((writes) => [toSql(writes), 'SELECT pg_sleep(0.07)']),
      ),
    ),
    runAside(site, maintenance.node, [
      `SET spock.enable_ddl_replication = off; SELECT pg_sleep(${maintenance.afterSeconds})`,
      maintenance.sql,
    ]),
  ]);

  // The repair is whole or absent, whenever it is interrupted.
  let transcript = '';
  if (interruptionSeconds !== null) {
    const preview = await site.repair('--also', 'host-3');
    const id = /again with --approve (\w+)/u.exec(preview.output)?.[1] ?? 'none';
    const run = site.launch('repair', '--apply', '--also', 'host-3', '--approve', id);
    if ((await Promise.race([run.result, sleep(interruptionSeconds * 1000)])) === undefined)
      run.interrupt();
    transcript += (await run.result).output;
    expect([format(lagging, isOld), format(expected.n2, isOld)], transcript).toContainEqual(
      format(read(site, 'n2', tables), isOld),
    );
  }

  const repairN2 = (...options: string[]) =>
    site.repairAndRepeat('--apply', '--also', 'host-3', ...options);
  if (interruptionSeconds === null) {
    const { output } = await site.runScript('repair', '--apply', '--also', 'host-3');
    expect(format(read(site, 'n2', tables), isOld), output).toEqual(format(lagging, isOld));
  }
  // With the first choice, n2 gets all that it has missed or nothing, and keeps its drift.
  let repair = await repairN2();
  transcript += repair.output;
  if (discarded.length > 0) {
    expectExit(repair, 78, 'may be on neither node');
    expect(format(read(site, 'n2', tables), isOld), transcript).toEqual(format(lagging, isOld));
  }
  if (repair.status !== 0) {
    expectExit(repair, 78, 'nothing was changed');
    expect([format(lagging, isOld), format(expected.n2, isOld)], transcript).toContainEqual(
      format(read(site, 'n2', tables), isOld),
    );
    await background;
    const approvals = listApprovals((await site.repair('--also', 'host-3')).output);
    for (const { table } of approvals.filter((each) => expected.n2.has(each.table)))
      expected.n2.set(table, expected.n1.get(table) ?? []);
    repair = await repairN2(...approvals.flatMap(({ id }) => ['--approve', id]));
    transcript += repair.output;
  }
  expectExit(repair, 0);
  site.forgetN3();
  await background;
  for (const node of ['n1', 'n2'] as const) await site.commit(node, 'SELECT 1');
  for (const node of ['n1', 'n2'] as const)
    expect(format(read(site, node, tables)), transcript).toEqual(format(expected[node]));

  // `ok` is true, and no difference goes unnamed.
  const { output } = await site.verifyWith('--compare db1');
  const differing = tables.filter(
    ({ name }) => format(expected.n1)[name]?.join() !== format(expected.n2)[name]?.join(),
  );
  expect(/db1 +(\w+)/u.exec(output.slice(output.indexOf('DATABASE')))?.[1], output).toBe(
    migration !== null || differing.some(({ key }) => key !== null) ? 'REPAIR' : 'ok',
  );
  expect([...new Set(output.match(/(?<=rows? of public\.)\w+/gu))].sort(), output).toEqual(
    differing.map(({ name }) => name),
  );

  // Undoing restores every row that the applications have not written since.
  const repairs = [...transcript.matchAll(/--undo ([\d-]+)/gu)].map(([, id = '']) => id);
  for (const id of repairs.reverse())
    transcript += (await site.repair('--apply', '--undo', id)).output;
  // The nodes now differ as they did before, but the IDs that have repaired that are used up.
  if (site.appliedIds.length > 0)
    transcript += (await site.runScript('repair', '--apply', '--approve', site.appliedIds.join()))
      .output;
  expect(format(read(site, 'n2', tables), isOld), transcript).toEqual(format(lagging, isOld));
  expect(format(read(site, 'n1', tables)), transcript).toEqual(format(expected.n1));
});
