// Two real nodes that have survived a third. With Spock, n3 really commits and replicates. Without it, its transactions
// are applied as Spock would apply them.

import { spawn } from 'node:child_process';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, onTestFinished } from 'vitest';
import { setHostState } from '../cluster.ts';
import { hasSpock, programs, startNodes } from '../real/nodes.ts';
import { measureCpu, measureMemory } from './usage.ts';

export type Survivor = 'n1' | 'n2';
export type Site = Awaited<ReturnType<typeof startSurvivors>>;

/** The database has a table `heartbeat`, and those of the schema. */
export async function startSurvivors(schema: string) {
  const nodes = await startNodes('n1', 'n2', 'n3');
  const { sql, cluster, waitUntil } = nodes;
  let isLost = false;
  const others = (origin: string) =>
    (isLost ? (['n1', 'n2'] as const) : (['n1', 'n2', 'n3'] as const)).filter(
      (node) => node !== origin,
    );

  /** Commits on a node without replicating, which is how nodes drift apart. */
  const onlyOn = (node: Survivor | 'n3', statements: string) =>
    sql(
      node,
      `BEGIN; SELECT spock.repair_mode(true); SET LOCAL spock.enable_ddl_replication = off; ${statements}; COMMIT`,
    );

  /** Commits one transaction, and returns once the receivers have it too. */
  async function commit(origin: Survivor | 'n3', statements: string, receivers = others(origin)) {
    if (hasSpock) {
      sql(origin, `BEGIN; ${statements}; COMMIT`);
      const event = sql(origin, 'SELECT spock.sync_event()');
      const query = `SELECT remote_lsn >= '${event}' FROM pg_replication_origin_status WHERE external_id LIKE 'spk_app_${origin}%'`;
      for (const node of receivers) await waitUntil(node, query, 't');
      return;
    }
    const second = sql(
      origin,
      `BEGIN; ${statements}; SELECT pg_current_xact_id()::xid AS id \\gset
      COMMIT; SELECT extract(epoch FROM pg_xact_commit_timestamp(:'id'))`,
    ).split('\n');
    const queued = /\b(ALTER|CREATE|DROP) /u.test(statements)
      ? "; INSERT INTO spock.queue VALUES ('D')"
      : '';
    for (const node of receivers)
      nodes.applyFrom(
        origin,
        node,
        Number(second.at(-1)),
        `SET LOCAL session_replication_role = replica; ${statements}${queued}`,
      );
  }

  /** With Spock, delays what a node receives from another. Returns the function that ends the delay. */
  async function delay(from: Survivor | 'n3', to: Survivor) {
    const name = `sub_${from}_${to}`;
    sql(to, `SELECT spock.sub_disable('${name}', true)`);
    await waitUntil(
      from,
      `SELECT active FROM pg_replication_slots WHERE slot_name LIKE '%${name}'`,
      'f',
    );
    return async () => {
      sql(to, `SELECT spock.sub_enable('${name}', true)`);
      await commit(from, 'SELECT 1', [to]);
    };
  }

  /** n3 commits these transactions, which reach n1 but not n2. Then its host is destroyed. */
  async function loseN3(...transactions: readonly string[]) {
    if (hasSpock) await delay('n3', 'n2');
    for (const transaction of transactions) await commit('n3', transaction, ['n1']);
    if (!hasSpock && transactions.length > 0)
      sql('n1', "SELECT pg_replication_origin_advance('spk_app_n3_sub_n3_n1', '1/0')");
    nodes.stop('n3', 'immediate');
    isLost = true;
    setHostState(cluster, 'host-3', 'unreachable');
    for (const each of cluster.database.instances)
      if (each.node_name !== 'n3') each.postgres = { role: 'primary' };
  }

  /** The others discard this transaction, because it also updates a row that they lack. Returns its commit time. */
  async function commitDiscarded(origin: Survivor | 'n3', statement: string) {
    onlyOn(origin, 'INSERT INTO heartbeat VALUES (-1)');
    const transaction = `${statement}; UPDATE heartbeat SET id = id WHERE id = -1`;
    await commit(origin, transaction, hasSpock ? others(origin) : []);
    const committedAt = sql(
      origin,
      'SELECT pg_xact_commit_timestamp(xmin) FROM heartbeat WHERE id = -1',
    );
    onlyOn(origin, 'DELETE FROM heartbeat WHERE id = -1');
    return committedAt;
  }

  /** Deletes an order in a transaction that the receiver discards. */
  const discard = (origin: Survivor, receiver: Survivor, id: number) =>
    discardChange(origin, receiver, 'DELETE', 'orders', id);

  async function discardChange(
    origin: Survivor,
    receiver: Survivor,
    operation: 'INSERT' | 'DELETE',
    table: string,
    id: number,
  ) {
    const [statement, tuple] =
      operation === 'INSERT'
        ? [`INSERT INTO ${table} VALUES (${id})`, 'remote_new_tup']
        : [`DELETE FROM ${table} WHERE id = ${id}`, 'remote_old_tup'];
    const committedAt = await commitDiscarded(origin, statement);
    if (hasSpock) return;
    sql(
      receiver,
      `INSERT INTO exception_log (remote_origin, remote_commit_ts, table_schema, table_name, operation, ${tuple})
      SELECT node_id, '${committedAt}', 'public', '${table}', '${operation}', '[{"attname": "id", "value": ${id}}]' FROM node WHERE node_name = '${origin}'`,
    );
  }

  /** As the Control Plane does once it has removed host-3. That host is retired, so the database lacks no copy. */
  function forgetN3(): void {
    cluster.etcd.set('plan-recovery/retired/host-3', 'yes');
    const drop = hasSpock ? 'SELECT spock.sub_drop(sub_name)' : 'DELETE';
    for (const node of ['n1', 'n2'] as const) {
      sql(node, `${drop} FROM spock.subscription WHERE sub_name ~ 'n3'`);
      sql(
        node,
        "SELECT pg_drop_replication_slot(slot_name) FROM pg_replication_slots WHERE slot_name ~ '_n3$'",
      );
    }
    nodes.describe('n1', 'n2');
    cluster.database.spec.nodes.pop();
  }

  /** Like an operator who approves the first choice whenever a script stops for that. */
  async function runApproving(script: string, options: readonly string[], run = nodes.runScript) {
    let result = await run(script, ...options);
    for (let round = 0; round < 3 && options.includes('--apply'); round++) {
      const id = /again with --approve (\w+)/u.exec(result.output)?.[1];
      if (id === undefined) break;
      const next = await run(script, ...options, '--approve', id);
      result = { ...next, output: result.output + next.output };
    }
    return result;
  }

  const appliedIds: string[] = [];

  /** Like a job that runs again: a command that has repaired rows is repeated, and must not repair any more. */
  async function runAndRepeat(script: string, ...options: string[]) {
    const result = await nodes.runScript(script, ...options);
    if (result.output.includes('Repaired the rows')) {
      appliedIds.push(...options.filter((_, index) => options[index - 1] === '--approve'));
      expect((await nodes.runScript(script, ...options)).output).not.toContain('To undo');
    }
    return result;
  }

  async function removeN3(...options: readonly string[]) {
    const result = await runApproving('remove-host-3', ['--apply', ...options]);
    if (result.status === 0) forgetN3();
    return result;
  }

  /** Holds a lock on a table, which stands in for the time that a large one takes. */
  async function lock(node: Survivor, table: string, mode = 'ACCESS EXCLUSIVE') {
    const psql = spawn(join(programs, 'psql'), ['-Xq', nodes.connectTo(node)], {
      stdio: ['pipe', 'ignore', 'ignore'],
    });
    onTestFinished(() => void psql.kill());
    psql.stdin.write(
      `SET spock.enable_ddl_replication = off; BEGIN; LOCK ${table} IN ${mode} MODE;\n`,
    );
    const isLocked = (granted: boolean) =>
      waitUntil(
        node,
        `SELECT count(*) > 0 FROM pg_locks WHERE relation = '${table}'::regclass AND granted = ${granted}`,
        't',
      );
    await isLocked(true);
    return {
      untilAwaited: () => isLocked(false),
      release: (statements = '') => void psql.stdin.end(statements),
    };
  }

  const rowsOf = (node: Survivor, ...tables: readonly string[]) =>
    sql(
      node,
      tables
        .map((table) => `SELECT string_agg(t::text, ' ' ORDER BY t::text) FROM ${table} t`)
        .join(';'),
    );

  await nodes.replicate('n1', `CREATE TABLE heartbeat (id int PRIMARY KEY); ${schema}`);
  // Every node has then received a commit of n3, as it has in a database that is in use.
  await commit('n3', 'INSERT INTO heartbeat VALUES (0)');
  return {
    ...nodes,
    onlyOn,
    commit,
    delay,
    loseN3,
    removeN3,
    forgetN3,
    commitDiscarded,
    discard,
    discardChange,
    readLog: (node: Survivor) => readFileSync(join(nodes.postgresDirectory, `${node}.log`), 'utf8'),
    lock,
    measureMemory: () => measureMemory(nodes.postgresDirectory),
    measureCpu: () => measureCpu(nodes.postgresDirectory),
    rowsOf,
    expectEqual: (...tables: readonly string[]) =>
      expect(rowsOf('n2', ...tables)).toBe(rowsOf('n1', ...tables)),
    repair: (...options: readonly string[]) => runApproving('repair', options),
    repairAndRepeat: (...options: readonly string[]) =>
      runApproving('repair', options, runAndRepeat),
    appliedIds,
    verify: nodes.verifyAndApprove,
  };
}

/** Only pgEdge's build has the options. Elsewhere they are put into the catalog, where Postgres ignores them. */
export const declareDelta = (table: string, column: string) =>
  hasSpock
    ? `ALTER TABLE ${table} ALTER ${column} SET (log_old_value = true, delta_apply_function = spock.delta_apply)`
    : `UPDATE pg_attribute SET attoptions = '{log_old_value=true,delta_apply_function=spock.delta_apply}'
      WHERE (attrelid, attname) = ('${table}'::regclass, '${column}')`;

/** The id of the choice that a plan describes with this text. */
export function findChoice(output: string, text: string): string {
  const id = output
    .split('\n')
    .findLast((line) => line.includes(text))
    ?.match(/--approve (\w+)/u)?.[1];
  if (id === undefined) throw new Error(`no choice "${text}" in:\n${output}`);
  return id;
}

/** The id of the first choice: the rows of the missed commits. */
export const findProposal = (output: string) =>
  findChoice(output, 'give the rows of the missed commits');

export const findRepair = (output: string) => /--undo ([\d-]+)/u.exec(output)?.[1] ?? '';
