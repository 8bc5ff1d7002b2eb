// Draws the history of a database from a seed, and models what its nodes must hold. It shares no code with the scripts.

import { createRandom, type Random } from '../../tools/random.ts';

const [firstSeed = 1, lastSeed = firstSeed] = (process.env.PLAN_SEEDS ?? '1')
  .split('-')
  .map(Number);
export const seeds = Array.from(
  { length: lastSeed - firstSeed + 1 },
  (_, index) => firstSeed + index,
);

/** A row's key follows from its number. `place` is unique in the tables that say so. `edition` is that of its body. */
export type Row = {
  readonly number: number;
  readonly value: number;
  readonly place: number;
  readonly edition: number;
};
export type Contents = Map<string, readonly Row[]>;

/** A statement, and what it does to the rows of its table. */
export type Write = {
  readonly table: string;
  readonly sql: string;
  readonly apply: (rows: readonly Row[]) => readonly Row[];
};
export type Transaction = readonly Write[];

/** The columns of a key, and their values for a row's number `#`. */
const keys = {
  integer: { definition: 'id int', values: '#' },
  uuid: { definition: 'id uuid', values: "md5('#')::uuid" },
  text: { definition: 'id text', values: `'k, "#'` },
  numeric: { definition: 'id numeric', values: '#.50' },
  composite: {
    definition: 'id date, "Part No" varchar(9)',
    values: "date '2030-01-01' + # / 7, 'p#'",
  },
  enum: { definition: 'id mood, "Part No" bigint', values: "'calm', #" },
} as const;

export type Table = {
  readonly name: string;
  readonly key: keyof typeof keys | null;
  readonly isUnique: boolean;
  readonly isToasted: boolean;
};

const keyNames = ({ key }: Table) =>
  key === 'composite' || key === 'enum' ? 'id, "Part No"' : 'id';
const keyValues = ({ key }: Table, number: number) =>
  key === null ? 'NULL' : keys[key].values.replaceAll('#', String(number));

export function createTable(table: Table): string {
  const { name, key, isUnique } = table;
  const definition =
    key === null ? 'id int' : `${keys[key].definition}, PRIMARY KEY (${keyNames(table)})`;
  return `CREATE TABLE ${name} (dropped int, body text, ${definition}, number int, value int,
      place int ${isUnique ? 'UNIQUE' : ''});
    ALTER TABLE ${name} DROP dropped, ALTER body SET STORAGE EXTERNAL`;
}

/** An update that leaves a large body untouched does not replicate it. */
const toBody = ({ isToasted }: Table, edition: number) =>
  `repeat('${edition} ', ${isToasted ? 4000 : 1})`;

const insert = (table: Table, row: Row): Write => ({
  table: table.name,
  sql: `INSERT INTO ${table.name} (${keyNames(table)}, number, value, place, body)
    VALUES (${keyValues(table, row.number)}, ${row.number}, ${row.value}, ${row.place}, ${toBody(table, row.edition)})`,
  apply: (rows) => [...rows, row],
});

function update(table: Table, number: number, change: Partial<Row>): Write {
  const settings = Object.entries(change).map(([column, value]) =>
    column === 'edition' ? `body = ${toBody(table, value)}` : `${column} = ${value}`,
  );
  if (change.number !== undefined)
    settings.push(`(${keyNames(table)}) = ROW(${keyValues(table, change.number)})`);
  return {
    table: table.name,
    sql: `UPDATE ${table.name} SET ${settings.join(', ')} WHERE number = ${number}`,
    apply: (rows) => rows.map((row) => (row.number === number ? { ...row, ...change } : row)),
  };
}

const remove = ({ name }: Table, number: number): Write => ({
  table: name,
  sql: `DELETE FROM ${name} WHERE number = ${number}`,
  apply: (rows) => rows.filter((row) => row.number !== number),
});

const truncate = ({ name }: Table): Write => ({
  table: name,
  sql: `TRUNCATE ${name}`,
  apply: () => [],
});

export function applyWrites(contents: Contents, writes: readonly Write[]): Contents {
  const result = new Map(contents);
  for (const { table, apply } of writes) result.set(table, apply(result.get(table) ?? []));
  return result;
}

// Drift has the numbers below 10, and the concurrent writes those from 1000.
const firstShared = 10;
export const firstConcurrent = 1000;
const newRow = (number: number): Row => ({ number, value: 0, place: number, edition: 0 });
const count = (length: number) => Array.from({ length }, (_, index) => index);

function drawTables({ below, chance, pick }: Random): readonly [Table, ...Table[]] {
  const draw = (index: number): Table => {
    const hasKey = index === 0 || chance(`has key ${index}`, 70);
    return {
      name: `t${index}`,
      key: hasKey ? pick(`key ${index}`, Object.keys(keys) as (keyof typeof keys)[]) : null,
      isUnique: hasKey && chance(`unique ${index}`, 40),
      isToasted: chance(`toast ${index}`, 50),
    };
  };
  return [draw(0), ...count(1 + below('tables', 3)).map((index) => draw(index + 1))];
}

function drawDrift({ chance }: Random, tables: readonly Table[], node: 'n1' | 'n2'): Transaction {
  const own = node === 'n1' ? 0 : 1;
  return tables.flatMap((table) =>
    [
      insert(table, newRow(-1 - own)),
      remove(table, own),
      update(table, 2 + own, { value: -1 }),
    ].filter((_, kind) => chance(`drift ${node} ${table.name} ${kind}`, 18)),
  );
}

function drawWrites(
  random: Random,
  name: string,
  table: Table,
  rows: readonly Row[],
  fresh: number,
): Transaction {
  const shared = rows.filter(({ number }) => number >= firstShared);
  const [one, other] = [random.pick(`${name} one`, shared), random.pick(`${name} other`, shared)];
  if (random.chance(`${name} truncate`, 2)) return [truncate(table)];
  if (one === undefined || other === undefined) return [insert(table, newRow(fresh))];
  if (table.key === null) return [insert(table, random.pick(`${name} twin`, [one, newRow(fresh)]))];
  return random.pick<Transaction>(`${name} kind`, [
    [insert(table, newRow(fresh))],
    [update(table, one.number, { value: fresh })],
    [update(table, one.number, { edition: fresh })],
    [remove(table, one.number)],
    [update(table, one.number, { number: fresh })],
    [insert(table, newRow(fresh)), remove(table, fresh)],
    [remove(table, one.number), insert(table, { ...one, value: fresh })],
    [remove(table, one.number), insert(table, { ...one, number: fresh })],
    [
      update(table, one.number, { place: -100 }),
      update(table, other.number, { place: one.place }),
      update(table, one.number, { place: other.place }),
    ],
  ]);
}

function drawMissed(
  random: Random,
  tables: readonly Table[],
  start: Contents,
): readonly Transaction[] {
  let [contents, fresh] = [start, 100];
  return count(1 + random.below('commits', 6)).map((commit) =>
    count(1 + random.below(`size ${commit}`, 4)).flatMap((step) => {
      const table = random.pick(`table ${commit} ${step}`, tables);
      const writes = drawWrites(
        random,
        `${commit} ${step}`,
        table,
        contents.get(table.name) ?? [],
        fresh++,
      );
      contents = applyWrites(contents, writes);
      return writes;
    }),
  );
}

/** Each transaction on n1 updates a row that n2 has missed, so n2 discards all of it until the repair. */
function drawLoad(
  { pick }: Random,
  tables: readonly [Table, ...Table[]],
  node: 'n1' | 'n2',
): readonly Transaction[] {
  const [first] = tables;
  const own = firstConcurrent * (node === 'n1' ? 2 : 3);
  return count(100).map((step) => [
    ...(node === 'n1' ? [update(first, firstConcurrent, { value: step })] : []),
    insert(pick(`load ${node} ${step}`, tables), newRow(own + step)),
    ...(step % 3 === 0 ? [remove(first, own + step - 2)] : []),
  ]);
}

export function drawHistory(seed: number, hasSpock: boolean) {
  const random = createRandom(seed);
  const { below, chance, pick } = random;
  const tables = drawTables(random);
  const start = tables.flatMap((table) =>
    count(firstShared + 12).map((number) => insert(table, newRow(number))),
  );
  const hasLoad = hasSpock && chance('load', 50);
  return {
    tables,
    start,
    drift: { n1: drawDrift(random, tables, 'n1'), n2: drawDrift(random, tables, 'n2') },
    missed: [
      ...drawMissed(random, tables, applyWrites(new Map(), start)),
      [insert(tables[0], newRow(firstConcurrent))],
    ],
    /** A commit of n2 that n1 discards, after which no node is complete. */
    discarded: hasSpock && chance('discard', 25) ? [update(tables[0], 5, { edition: -1 })] : [],
    migration: chance('migration', 8)
      ? `ALTER TABLE ${pick('migrated', tables).name} ADD added int`
      : null,
    load: {
      n1: hasLoad ? drawLoad(random, tables, 'n1') : [],
      n2: hasLoad ? drawLoad(random, tables, 'n2') : [],
    },
    maintenance: {
      node: pick('maintained node', ['n1', 'n2']),
      sql: `${pick('maintenance', ['VACUUM FULL', 'VACUUM FREEZE', 'ANALYZE', 'REINDEX TABLE'])} ${pick('maintained', tables).name}`,
      afterSeconds: below('maintenance delay', 5000) / 1000,
    },
    interruptionSeconds: chance('interruption', 40)
      ? 1 + below('interruption delay', 5000) / 1000
      : null,
  };
}
