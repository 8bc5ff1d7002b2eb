// Real Postgres instances as the nodes of database db1, which the emitted scripts query instead of canned answers.
// POSTGRES_BIN names a Postgres that has Spock. Otherwise Debian's runs, with a stand-in for Spock's catalogs.

import { execFile, execFileSync, spawn } from 'node:child_process';
import { once } from 'node:events';
import {
  appendFileSync,
  chmodSync,
  mkdirSync,
  mkdtempSync,
  readFileSync,
  rmSync,
  writeFileSync,
} from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { expect, onTestFinished } from 'vitest';
import { installPostgres } from '../../lab/databases/install.ts';
import { startHost } from '../host.ts';
import { describeResources, etcdHosts } from '../postgres.ts';

export const hasSpock = process.env.POSTGRES_BIN !== undefined;
export const programs = process.env.POSTGRES_BIN ?? (await installPostgres());
export const asPostgresUser =
  process.getuid?.() === 0
    ? ['setpriv', '--reuid', 'nobody', '--regid', '65534', '--clear-groups']
    : [];
const runAsync = promisify(execFile);
const standIn = readFileSync(new URL('stand-in.sql', import.meta.url), 'utf8');

const spockSettings = `shared_preload_libraries = spock
spock.enable_ddl_replication = on
spock.include_ddl_repset = on
spock.allow_ddl_from_functions = on
spock.save_resolutions = on
spock.failover_slots_database = app
spock.conflict_resolution = last_update_wins
wal_sender_timeout = 5s # as in the Control Plane: an idle subscriber records its progress only when asked to reply
max_worker_processes = 16`;

const closingRule = 'host all all all reject # closed by plan-recovery until this node is verified';

const patroniConfig = `etcd3:
  hosts:${etcdHosts.map((host) => `\n  - ${host}`).join('')}
  password: secret-9:9
restapi:
  listen: 0.0.0.0:8888
`;

/** An instance is named after its node, and a replica has a `b` after that. It answers on the port of its node once promoted. */
type Instance = 'n1' | 'n2' | 'n3' | 'n1b';

const numberOf = (instance: string) => Number(instance[1]);
/** Like Spock's, it is far from the ids that Postgres gives to origins. */
const nodeIdOf = (instance: string) => 1000 + numberOf(instance);
export const idOf = (instance: Instance) => `db1-${instance.slice(0, 2)}-${instance}`;

let emptyCluster: string | undefined;

function getEmptyCluster(initialize: (directory: string) => unknown): string {
  if (emptyCluster === undefined) {
    const parent = mkdtempSync(join(tmpdir(), 'postgres-'));
    chmodSync(parent, 0o777);
    emptyCluster = join(parent, 'empty');
    initialize(emptyCluster);
  }
  return emptyCluster;
}

export async function startNodes(...nodes: readonly Instance[]) {
  const host = await startHost();
  const directory = mkdtempSync(join(tmpdir(), 'postgres-'));
  chmodSync(directory, 0o777);
  const running = new Set<Instance>();
  onTestFinished(() => {
    for (const instance of running) stop(instance, 'immediate');
    rmSync(directory, { recursive: true });
  });

  function run(
    program: string,
    args: readonly string[],
    input = '',
    environment: readonly string[] = [],
  ): string {
    const argv = [
      ...(program === 'psql' ? [] : asPostgresUser),
      'env',
      ...environment,
      join(programs, program),
      ...args,
    ];
    return execFileSync('env', argv, {
      cwd: directory,
      input,
      encoding: 'utf8',
      stdio: 'pipe',
      maxBuffer: 2 ** 28,
    }).trim();
  }

  const portOf = (instance: string) =>
    5430 + numberOf(instance) + (instance.endsWith('b') ? 10 : 0);
  const connectTo = (instance: string, database = 'app') =>
    `host=${directory} port=${portOf(instance)} user=pgedge dbname=${database}`;
  const sql = (instance: Instance, statements: string, database = 'app') =>
    run('psql', ['-XAtq', '-v', 'ON_ERROR_STOP=1', connectTo(instance, database)], statements);
  const waitUntil = (instance: Instance, query: string, answer: string) =>
    expect.poll(() => sql(instance, query), { timeout: 300_000, interval: 100 }).toBe(answer);

  function start(instance: Instance, environment: readonly string[] = []): void {
    const options = ['-l', `${instance}.log`, '-o', `-p ${portOf(instance)}`];
    run('pg_ctl', ['-D', instance, ...options, 'start'], '', environment);
    running.add(instance);
  }

  function stop(instance: Instance, mode = 'fast'): void {
    run('pg_ctl', ['-D', instance, '-m', mode, 'stop']);
    running.delete(instance);
  }

  /** The first nodes are copies of one empty cluster, which is quicker. A rebuilt one needs an identity of its own. */
  function create(node: Instance, isRebuilt = false): void {
    const initialize = (target: string) =>
      run('initdb', ['--no-sync', '--no-locale', '-E', 'UTF8', '-U', 'pgedge', target]);
    if (isRebuilt) initialize(node);
    else execFileSync('cp', ['-a', getEmptyCluster(initialize), join(directory, node)]);
    const hasAllowList = readFileSync(join(directory, node, 'postgresql.conf'), 'utf8').includes(
      'output_plugin_libraries',
    );
    const settings = [
      `listen_addresses = ''\nunix_socket_directories = '${directory}'\nfsync = off\nshared_buffers = 16MB`,
      'wal_level = logical\ntrack_commit_timestamp = on\nhot_standby_feedback = on\nautovacuum = off',
      hasSpock
        ? `${spockSettings}\nspock.temp_directory = '${directory}'`
        : "search_path = 'public, spock, pg_catalog'",
      hasAllowList ? "output_plugin_libraries = 'pgoutput, spock_output'" : '',
    ];
    appendFileSync(join(directory, node, 'postgresql.conf'), settings.join('\n'));
    mkdirSync(join(directory, node, 'configs'));
    appendFileSync(join(directory, node, 'configs/patroni.yaml'), patroniConfig);
    start(node);
    sql(node, 'CREATE DATABASE app', 'postgres');
    const standInNodes = nodes.map(
      (each) => `INSERT INTO node VALUES (${nodeIdOf(each)}, '${each}');
        INSERT INTO node_interface VALUES (${nodeIdOf(each)}, '${addressOf(each)} application_name=node');`,
    );
    sql(
      node,
      hasSpock
        ? `CREATE EXTENSION spock; SELECT spock.node_create('${node}', '${addressOf(node)}')`
        : `${standIn} ${standInNodes.join('')} INSERT INTO local_node VALUES (${nodeIdOf(node)})`,
    );
  }

  /** As in the Control Plane, a subscriber finds whichever instance is the primary. */
  const addressOf = (node: Instance) =>
    `host=${directory},${directory} port=${portOf(node)},${portOf(`${node}b`)} user=pgedge dbname=app target_session_attrs=primary`;

  async function subscribe(node: Instance, provider: Instance, isCopy = false): Promise<void> {
    const name = `sub_${provider}_${node}`;
    const slot = `spk_app_${provider}_${name}`;
    if (hasSpock) {
      sql(
        node,
        `SELECT spock.sub_create('${name}', '${addressOf(provider)}', synchronize_structure => ${isCopy}, synchronize_data => ${isCopy})`,
      );
      await waitUntil(node, `SELECT status FROM spock.sub_show_status('${name}')`, 'replicating');
      await waitUntil(
        provider,
        `SELECT active FROM pg_replication_slots WHERE slot_name = '${slot}'`,
        't',
      );
      return;
    }
    const id = nodeIdOf(provider);
    sql(provider, `SELECT pg_create_logical_replication_slot('${slot}', '')`);
    sql(
      node,
      `INSERT INTO subscription VALUES (${id}, '${name}', ${id}, ${nodeIdOf(node)}, true, '${slot}', '{default,default_insert_only,ddl_sql}');
      SELECT pg_replication_origin_create('${slot}'); INSERT INTO local_sync_status VALUES ('${isCopy ? 'f' : 'i'}', ${id})`,
    );
    if (!isCopy) return;
    const dump = run('pg_dump', ['--no-blobs', '--exclude-schema', 'spock', connectTo(provider)]);
    const origin = `SELECT pg_replication_origin_session_setup('${slot}');\n`;
    sql(node, origin + dump.replace(/^(SELECT pg_catalog.setval|REFRESH).*/gmu, ''));
    addToDefaultSet(node);
  }

  /** Spock does this itself for every table that is created. */
  const addToDefaultSet = (node: Instance) =>
    sql(
      node,
      `SELECT repset_add_table('default', oid) FROM pg_class WHERE relkind IN ('r', 'p') AND relpersistence = 'p'
      AND relnamespace = 'public'::regnamespace AND oid NOT IN (SELECT set_reloid FROM replication_set_table)`,
    );

  /** Commits statements on one node, and returns once the others have them too. */
  async function replicate(origin: Instance, statements: string): Promise<void> {
    const primaries = [...running].filter(
      (each) => sql(each, 'SELECT pg_is_in_recovery()') === 'f',
    );
    if (!hasSpock) {
      for (const node of primaries) sql(node, statements);
      if (statements.includes('CREATE TABLE')) primaries.forEach(addToDefaultSet);
      return;
    }
    sql(origin, statements);
    const event = sql(origin, 'SELECT spock.sync_event()');
    for (const node of primaries.filter((each) => each !== origin)) {
      const query = `SELECT remote_lsn >= '${event}' FROM pg_replication_origin_status WHERE external_id LIKE 'spk_app_${origin.slice(0, 2)}%'`;
      await waitUntil(node, query, 't');
    }
  }

  /** Commits statements on one node as Spock applies them: with their origin, and the time that they had there. */
  function applyFrom(
    origin: Instance,
    node: Instance,
    second: number,
    statements: string,
    position = '0/1',
  ): void {
    sql(
      node,
      `INSERT INTO pg_replication_origin SELECT node_id, node_name FROM spock.node WHERE node_name = '${origin}'
        AND pg_replication_origin_oid(node_name) IS NULL;
      SELECT pg_replication_origin_session_setup('${origin}');
      BEGIN; SELECT pg_replication_origin_xact_setup('${position}', to_timestamp(${second})); ${statements}; COMMIT;`,
    );
  }

  /** Repeats a transaction 50 times a second, and returns a function that ends that. */
  function startLoad(node: Instance, transaction: string): () => Promise<unknown> {
    const psql = spawn(join(programs, 'psql'), ['-Xq', connectTo(node)], {
      stdio: ['pipe', 'ignore', 'ignore'],
    });
    psql.stdin.end(`${transaction.replaceAll(';', '\\;')} SELECT \\watch 0.02\n`);
    onTestFinished(() => void psql.kill());
    return () => Promise.all([once(psql, 'exit'), psql.kill()]);
  }

  /** Destroys a node, and adds it again as the Control Plane does: as a copy of the first of the others. */
  async function rebuild(node: Instance): Promise<void> {
    const others = nodes.filter((each) => each !== node);
    stop(node, 'immediate');
    rmSync(join(directory, node), { recursive: true });
    for (const other of others) {
      const [name, slot] = [`sub_${node}_${other}`, `spk_app_${other}_sub_${other}_${node}`];
      sql(
        other,
        hasSpock
          ? `SELECT spock.sub_drop('${name}')`
          : `DELETE FROM subscription WHERE sub_name = '${name}'; SELECT pg_replication_origin_drop('spk_app_${node}_${name}')`,
      );
      await waitUntil(
        other,
        `SELECT active FROM pg_replication_slots WHERE slot_name = '${slot}'`,
        'f',
      );
      sql(other, `SELECT pg_drop_replication_slot('${slot}')`);
    }
    create(node, true);
    for (const other of others) await subscribe(node, other, other === others[0]);
    for (const other of others) await subscribe(other, node);
  }

  /** Records a node as a new copy, as an addition does, and writes its pg_hba.conf, as Patroni does. */
  function markAsCopy(node: Instance, state: 'closed' | 'open'): void {
    const { database, etcd } = host.cluster;
    const record = { created_at: database.created_at, hosts: {}, copied: [node] };
    etcd.set('plan-recovery/removed/db1', JSON.stringify(record));
    const rules = ['local all,replication all trust', ...(state === 'closed' ? [closingRule] : [])];
    writeFileSync(join(directory, node, 'pg_hba.conf'), `${rules.join('\n')}\n`);
  }

  /** Tells the API's fake which instances there are. */
  function describe(...instances: readonly Instance[]): void {
    const { database, etcd } = host.cluster;
    const hostOf = (instance: string) => `host-${instance.endsWith('b') ? 2 : numberOf(instance)}`;
    database.instances = instances.map((each) => ({
      id: idOf(each),
      host_id: hostOf(each),
      node_name: each.slice(0, 2),
      state: 'available',
    }));
    database.spec.nodes = nodes.map((name) => ({
      name,
      host_ids: instances.filter((each) => each.startsWith(name)).map(hostOf),
    }));
    etcd.set('/resource_state/db1', describeResources(database));
  }

  /** Without Spock, a sync event arrives at once wherever there is a slot for it. */
  function deliver(provider: Instance, position: string): void {
    for (const node of running) {
      const slot = `spk_app_${provider.slice(0, 2)}_sub_${provider.slice(0, 2)}_${node.slice(0, 2)}`;
      if (
        sql(provider, `SELECT count(*) FROM pg_replication_slots WHERE slot_name = '${slot}'`) ===
        '0'
      )
        continue;
      sql(
        node,
        `SELECT pg_replication_origin_advance('${slot}', '0/0'::pg_lsn + ${position}) WHERE NOT pg_is_in_recovery()`,
      );
    }
  }

  // As with docker exec, psql goes on if the script is interrupted.
  host.cluster.forwardQuery = async (args) => {
    const [, database, instance = ''] =
      /PGDATABASE=(\w+).* host=postgres-db1-n\d-(\w+)/u.exec(args.join(' ')) ?? [];
    const [settings = '', ...queries] = args.slice(args.indexOf('-c') + 1);
    const query = queries.join(' ');
    try {
      const standInPath = hasSpock || !query.includes("'spock_output'") ? '' : 'RESET search_path';
      const psql = [
        '-XAtq',
        connectTo(instance, database),
        '-c',
        settings + standInPath,
        ...queries,
      ];
      const { stdout, stderr } = await runAsync(join(programs, 'psql'), psql, {
        maxBuffer: 2 ** 28,
      });
      if (/^answer .* true$/mu.test(stdout)) failures.push(stderr);
      if (!hasSpock && query.includes('sync_event() -'))
        deliver(instance as Instance, stdout.split('\n', 1).join());
      return stderr === '' ? [200, stdout] : [207, `${stderr}\0${stdout}`];
    } catch (error) {
      const { stderr } = error as { stderr: string };
      const isStopped = stderr.includes('due to administrator command');
      if (running.has(instance as Instance) && !isStopped) failures.push(stderr);
      return [500, stderr];
    }
  };
  const failures: string[] = [];

  /** Runs a function of a script. No statement may fail on a running instance. */
  async function call(script: string, command: string, typed = '') {
    const pause =
      'sleep() { command sleep 0.5; echo "$(($(get_uptime) + 1))" >"$DATA_DIR/clock"; }';
    const result = await host.call(script, `${pause}; ${command}`, typed);
    expect(failures.splice(0), result.output).toEqual([]);
    return result;
  }

  /** Runs the statements that the final table leaves to the operator. */
  function followAdvice(output: string): void {
    for (const [, node, statements = ''] of output.matchAll(
      /run on (?:db1-n\d-)?(n\db?): (.*;)$/gmu,
    ))
      sql(node as Instance, statements);
  }

  for (const node of nodes) create(node);
  await Promise.all(
    nodes.map(async (node) => {
      for (const provider of nodes) if (provider !== node) await subscribe(node, provider);
    }),
  );
  describe(...nodes);
  const verify = () => call('verify', 'verify_databases');
  const verifyWith = (option: string, typed = '') =>
    call(
      'verify',
      `parse_options ${option}; require_valid_repair_options; verify_databases`,
      typed,
    );

  /** Verifies, and approves the first choice of a repair if there is one. */
  async function verifyAndApprove() {
    const result = await verify();
    const id = /recover\.sh --approve (\w+)$/mu.exec(result.output)?.[1];
    if (id === undefined || !result.output.includes('needs your approval')) return result;
    const next = await verifyWith(`--approve ${id}`);
    return { ...next, output: result.output + next.output };
  }

  return {
    ...host,
    runScript: host.run,
    callDespiteRejections: host.call,
    call,
    verify,
    verifyWith,
    verifyAndApprove,
    followAdvice,
    sql,
    waitUntil,
    replicate,
    applyFrom,
    startLoad,
    rebuild,
    markAsCopy,
    describe,
    start,
    stop,
    run,
    connectTo,
    postgresDirectory: directory,
  };
}
