// Puts the scripts' last word on each database beside the oracle's findings.

import { findTable } from '../database-table.ts';
import type { Incident } from '../spock/incident.ts';
import { examineDatabase } from '../spock/oracle.ts';
import {
  type Draw,
  type DrawnDatabase,
  listHostsWith,
  listInstances,
  nameInstance,
  predictDatabases,
} from './draw.ts';

export type Judgement = {
  readonly verdicts: readonly string[];
  readonly faults: readonly string[];
};

/** Replication is asynchronous, so a primary may take the commits of its last seconds with it. */
const secondsInFlight = 5;

/** The status in the last table that has judged the database, on whichever host that was printed. */
export function findStatus(outputs: readonly string[], database: string): string | undefined {
  return outputs
    .flatMap(findTable)
    .map((line) => line.trim().split(/ {2,}/u))
    .findLast(([id]) => id === database)?.[1];
}

/**
 * `ok` is true if the oracle finds nothing. Any other status needs a finding or, for `NOT VERIFIED`, a failed update or
 * a stopped instance. With those, `ok` would be too much to say.
 */
export function isConfirmed(
  status: string,
  findings: readonly string[],
  isImpaired: boolean,
): boolean {
  if (status === 'ok') return findings.length === 0 && !isImpaired;
  return findings.length > 0 || (isImpaired && status === 'NOT VERIFIED');
}

/** @param running the names of the instances that answer. */
export async function judge(
  incident: Incident,
  draw: Draw,
  lostAt: number,
  running: ReadonlySet<string>,
): Promise<Judgement> {
  const { cluster, commands, record } = incident;
  const stopped = draw.history
    .flatMap((event) => (event.kind === 'stop' ? [nameInstance(event.instance)] : []))
    .filter((name) => !running.has(name));
  const needsScripts = commands.at(-1)?.command !== 'bash triage.sh';
  const [verdicts, faults]: [string[], string[]] = [[], []];
  for (const database of predictDatabases(draw)) {
    const { id } = database;
    const nodes = database.nodes
      .map((node) => ({
        ...node,
        host_ids: node.host_ids.filter(
          (host) => !stopped.includes(nameInstance({ database: id, node: node.name, host })),
        ),
      }))
      .filter(({ host_ids }) => host_ids.length > 0);
    const found = await examineDatabase(
      cluster,
      { id, nodes },
      listSafeCommits(incident, draw, database, lostAt),
    );
    const findings = found.filter((text) => !isLossOfLocalRows(draw, database, text));
    const status = findStatus(
      commands.map(({ output }) => output),
      id,
    );
    const hasFailed = draw.history.some(
      (event) => event.kind === 'failed update' && event.database === id,
    );
    const isStopped = stopped.some((name) => name.startsWith(`${id}/`));
    // A recovery may have completed the failed update, and the oracle sees whether its repository works.
    const isImpaired = isStopped || (hasFailed && status !== 'ok');
    const agrees =
      status === undefined
        ? !needsScripts && (findings.length === 0 || isImpaired)
        : isConfirmed(status, findings, isImpaired);
    const verdict = `${id} ${status ?? 'without a table'}`;
    const opinion = findings.join('; ') || 'nothing is wrong';
    await record(`scripts | ${verdict}\noracle  | ${id}: ${opinion}`);
    verdicts.push(verdict);
    if (!agrees) faults.push(`${verdict}, but the oracle says: ${opinion}`);
  }
  return { verdicts, faults };
}

/** A database that comes from its repository has only the commits in archived WAL. */
function listSafeCommits(
  { nodes }: Incident,
  { databases, loss }: Draw,
  { id }: DrawnDatabase,
  lostAt: number,
): ReadonlyMap<string, readonly string[]> {
  const destroyed = listHostsWith(loss, 'replaced', 'retired');
  const isRestored = listInstances(databases).every(
    ({ database, host }) => database !== id || destroyed.includes(host),
  );
  const riskBegan = isRestored ? 0 : lostAt - secondsInFlight * 1000;
  const riskEnded = lostAt + secondsInFlight * 1000;
  return new Map(
    nodes
      .filter((one) => one.id === id)
      .map(({ node, commits }) => {
        const hasLostDisk = node.host_ids.some((host) => destroyed.includes(host));
        const safe = commits.filter(({ at }) => !hasLostDisk || at < riskBegan || at > riskEnded);
        return [node.name, safe.map((commit) => commit.id)];
      }),
  );
}

/** The rows that do not replicate are gone with the last disk of their node. */
function isLossOfLocalRows({ loss }: Draw, { nodes }: DrawnDatabase, finding: string): boolean {
  const name = /^(\S+) lacks .* of shop\.sessions$/u.exec(finding)?.[1];
  const hosts = nodes.find((node) => node.name === name)?.host_ids;
  return hosts?.every((host) => loss.fates[host] === 'replaced') === true;
}
