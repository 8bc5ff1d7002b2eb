// Judges a database with the ordinary schema as its application would. It shares no code with the scripts, and reads
// neither Spock's catalogs nor the Control Plane.

import { randomUUID } from 'node:crypto';
import { setTimeout as sleep } from 'node:timers/promises';
import type { Cluster } from '../cluster.ts';
import { applicationUser, attemptScript, type Database, type DatabaseNode } from './databases.ts';
import { readSql } from './ordinary.ts';

/** One line of contents.sql. */
type Table = {
  readonly table: string;
  readonly all: string;
  readonly replicated: string;
  readonly probes: readonly string[];
};

/** What the oracle has read on an instance. */
export type Instance = {
  readonly node: string;
  readonly host: string;
  readonly tables: readonly Table[];
};

const secondsToReplicate = 40;

/**
 * Returns everything that is wrong with a database that nobody is writing to.
 *
 * @param acknowledged by the node that made them, the ids of the commits that must have survived.
 */
export async function examineDatabase(
  cluster: Cluster,
  { nodes }: Database,
  acknowledged: ReadonlyMap<string, readonly string[]> = new Map(),
): Promise<readonly string[]> {
  const mark = `probe ${randomUUID()}`;
  const findings: string[] = [];
  for (const node of nodes) findings.push(...(await probeNode(cluster, node, mark)));

  // A node applies another's commits in order, so everything has arrived once the probes have.
  const deadline = Date.now() + secondsToReplicate * 1000;
  let reading: Awaited<ReturnType<typeof readInstances>>;
  do {
    await sleep(3000);
    reading = await readInstances(cluster, nodes, mark);
  } while (findStrayProbes(reading.instances).length > 0 && Date.now() < deadline);
  const { instances, failures } = reading;
  findings.push(...failures, ...findStrayProbes(instances), ...findDifferences(instances));

  findings.push(...(await findSharedRanges(cluster, nodes)));
  for (const node of nodes) {
    const [all, own] = [[...acknowledged.values()].flat(), acknowledged.get(node.name) ?? []];
    findings.push(...(await findLostCommits(cluster, node, 'writes', all)));
    findings.push(...(await findLostCommits(cluster, node, 'shop.sessions', own)));
    findings.push(...(await findBrokenInvariants(cluster, node)));
    findings.push(...(await probeArchive(cluster, node)));
  }
  return findings;
}

/** The application connects, inserts through each default, and reads the materialized view. */
async function probeNode(cluster: Cluster, node: DatabaseNode, mark: string): Promise<string[]> {
  const script = `\\set note '${mark} ${node.name}'\n${await readSql('probe.sql')}`;
  const { status, stderr } = await attemptScript(cluster, node, script, { user: applicationUser });
  if (status !== 0) return [`the application cannot use ${node.name}: ${firstLine(stderr)}`];
  return [...stderr.matchAll(/ERROR: +(.*)/gu)].map(([, error]) => `on ${node.name}: ${error}`);
}

async function readInstances(cluster: Cluster, nodes: readonly DatabaseNode[], mark: string) {
  const script = `\\set note '${mark}'\nSELECT pg_is_in_recovery();\n${await readSql('contents.sql')}`;
  const instances: Instance[] = [];
  const failures: string[] = [];
  for (const node of nodes) {
    let primaries = 0;
    for (const host of node.host_ids) {
      const { status, stdout, stderr } = await attemptScript(cluster, node, script, {
        hostId: host,
      });
      if (status !== 0) {
        failures.push(`cannot read ${node.name} on ${host}: ${firstLine(stderr)}`);
        continue;
      }
      const [isReplica, ...lines] = stdout.trim().split('\n');
      if (isReplica === 'f') primaries += 1;
      instances.push({ node: node.name, host, tables: lines.map((line) => JSON.parse(line)) });
    }
    if (primaries !== 1) failures.push(`${node.name} has ${primaries} primaries`);
  }
  return { instances, failures };
}

/** Finds the probes that an instance lacks, and those that should never have reached it. */
export function findStrayProbes(instances: readonly Instance[]): readonly string[] {
  const probes = instances.flatMap(({ tables }) =>
    tables.flatMap(({ table, probes }) => probes.map((note) => ({ table, note }))),
  );
  const strays = new Map<string, Set<string>>();
  for (const { node, host, tables } of instances) {
    for (const { table, note } of probes) {
      const [, , origin, isPrivate] = note.split(' ');
      const isExpected = origin === node || (table !== 'shop.sessions' && isPrivate === undefined);
      const isPresent = tables.some((one) => one.table === table && one.probes.includes(note));
      if (isPresent === isExpected) continue;
      const what = isPresent
        ? `local rows of ${origin} reach`
        : `new rows of ${origin} do not reach`;
      const finding = `${what} ${node} on ${host}`;
      strays.set(finding, (strays.get(finding) ?? new Set()).add(table));
    }
  }
  return [...strays].map(([finding, tables]) => `${finding}: ${[...tables].join(', ')}`);
}

/** All instances must have the same replicated rows, and those of one node the same local rows too. */
export function findDifferences(instances: readonly Instance[]): readonly string[] {
  const names = new Set(instances.flatMap(({ tables }) => tables.map(({ table }) => table)));
  const nodes = [...new Set(instances.map(({ node }) => node))];
  const compare = (name: string, rows: 'all' | 'replicated', group: readonly Instance[]) => {
    const digests = group.map(({ tables }) => tables.find(({ table }) => table === name)?.[rows]);
    if (new Set(digests).size <= 1) return [];
    const details = group.map(
      ({ node, host }, i) => `${node} on ${host} ${digests[i] ?? 'lacks it'}`,
    );
    return [`${name} differs: ${details.join('; ')}`];
  };
  return [...names].sort().flatMap((name) => {
    const acrossNodes = compare(name, 'replicated', instances);
    if (acrossNodes.length > 0) return acrossNodes;
    return nodes.flatMap((node) =>
      compare(
        name,
        'all',
        instances.filter((instance) => instance.node === node),
      ),
    );
  });
}

/** Two nodes that draw keys from the same range overwrite each other's rows sooner or later, without an error. */
async function findSharedRanges(
  cluster: Cluster,
  nodes: readonly DatabaseNode[],
): Promise<string[]> {
  const sql = `SELECT sequencename, coalesce(last_value, start_value), max_value FROM pg_sequences
    WHERE sequencename IN ('customers_id_seq', 'Invoice Lines_Line No_seq')`;
  const ranges: { node: string; name: string; from: number; to: number }[] = [];
  for (const node of nodes) {
    const { stdout } = await attemptScript(cluster, node, sql);
    for (const [name = '', from, to] of stdout
      .split('\n')
      .filter(Boolean)
      .map((row) => row.split('|'))) {
      ranges.push({ node: node.name, name, from: Number(from), to: Number(to) });
    }
  }
  return ranges.flatMap((a, index) =>
    ranges
      .slice(index + 1)
      .filter((b) => a.name === b.name && a.from <= b.to && b.from <= a.to)
      .map((b) => `${a.node} and ${b.node} take ${a.name} from the same range`),
  );
}

async function findLostCommits(
  cluster: Cluster,
  node: DatabaseNode,
  table: string,
  acknowledged: readonly string[],
): Promise<string[]> {
  const sql = `SELECT count(*) FROM unnest('{${acknowledged.join()}}'::uuid[]) AS id
    WHERE id NOT IN (SELECT id FROM ${table})`;
  const lost = Number((await attemptScript(cluster, node, sql)).stdout);
  return lost === 0
    ? []
    : [`${node.name} lacks ${lost} of ${acknowledged.length} acknowledged rows of ${table}`];
}

async function findBrokenInvariants(cluster: Cluster, node: DatabaseNode): Promise<string[]> {
  const { status, stdout, stderr } = await attemptScript(
    cluster,
    node,
    await readSql('invariants.sql'),
  );
  const lines = status === 0 ? stdout.split('\n').filter(Boolean) : [firstLine(stderr)];
  return lines.map((line) => `on ${node.name}: ${line}`);
}

/** Closes a WAL segment, and waits until it is archived. */
export async function probeArchive(cluster: Cluster, node: DatabaseNode): Promise<string[]> {
  const { status, stderr } = await attemptScript(cluster, node, await readSql('archive.sql'));
  return status === 0 ? [] : [`${node.name} does not archive its WAL: ${firstLine(stderr)}`];
}

const firstLine = (text: string): string => text.split('\n')[0] ?? '';
