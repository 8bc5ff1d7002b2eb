// Checks that a simulated recovery loses no row without telling the operator. The check covers only the simulation's
// one database node that has a replica.

import { pluralize } from '../text/pluralize.ts';
import type { Incident } from './incident.ts';
import { Finding } from './invariants.ts';
import { listSimulationDirectory, type Result, readHost, readLines, readWorld } from './world.ts';

/** The facts that decide whether a lost row is acceptable, such as the warnings that the operator has seen. */
export interface Ledger {
  /** Rows that no surviving disk had after the incident. */
  readonly destroyed: ReadonlySet<string>;
  /** The row that the primary committed as it failed, if any. */
  readonly unsent: string;
  wasHeld: boolean;
  hasForcedPromotion: boolean;
  /** The hosts that the scripts have named in a "Data loss:" or "At risk:" warning. */
  readonly namedHosts: Set<string>;
}

function getInstanceDirectory(host: string): string {
  return `disk/${host}${readHost(host, 'data')}/instances/db-1`;
}

function readCommittedRows(host: string, directory = 'pgdata'): readonly string[] {
  return readLines(`${getInstanceDirectory(host)}/${directory}/commits`);
}

export function readSetAsideRows(host: string): readonly string[] {
  return listSimulationDirectory(getInstanceDirectory(host))
    .filter((name) => name.startsWith('pgdata.set-aside'))
    .flatMap((name) => readCommittedRows(host, name));
}

/** Maps instance ids to hosts. Covers only the simulation's one database node that has a replica. */
function readInstanceHosts(): ReadonlyMap<string, string> {
  const entries = listSimulationDirectory('state/instance').map((id) => [
    id,
    ...readWorld(`state/instance/${id}`).split(' '),
  ]);
  return new Map(
    entries
      .filter(([, , scope]) => scope === readWorld('state/replicated'))
      .map(([id = '', host = '']) => [id, host]),
  );
}

/**
 * Records which rows the incident itself has destroyed. Call this right after the incident. With `rejoin: guide`, the
 * recovery discards the other servers' disks, so their rows count as destroyed too.
 */
export function startTrackingRows({ hosts, firstHost, rejoin }: Incident): Ledger {
  const kept = hosts
    .filter(({ id, mode }) => id === firstHost || mode === 'client' || rejoin !== 'guide')
    .filter(({ outcome }) => outcome === 'alive' || outcome === 'returning')
    .flatMap(({ id }) => readCommittedRows(id));
  return {
    destroyed: new Set(readLines('acknowledged-rows').filter((row) => !kept.includes(row))),
    unsent: readWorld('state/unsent-row'),
    wasHeld: false,
    hasForcedPromotion: false,
    namedHosts: new Set(),
  };
}

/** Notes in `ledger` whether a command has held or promoted the node, and which hosts its data-loss warnings name. */
export function trackRowWarnings(ledger: Ledger, commandLine: string, { output }: Result): void {
  ledger.wasHeld ||= /^Holding /mu.test(output);
  ledger.hasForcedPromotion ||= commandLine.includes('--promote');
  for (const [line] of output.matchAll(/^(?:Data loss: Commits|At risk: any commit) .*/gmu)) {
    for (const [, host = ''] of line.matchAll(/app-\S+ on ([\w-]+)/gu)) ledger.namedHosts.add(host);
  }
}

/** Throws if the scripts report the database as `ok`, although the node's instances have different rows. */
export function checkOkMeansEqualRows({ output }: Result): void {
  const instances = readInstanceHosts();
  if (!/^app +ok /mu.test(output) || instances.size === 0) return;
  const copies = new Set([...instances.values()].map((host) => readCommittedRows(host).join()));
  if (copies.size > 1)
    throw new Finding(`"ok", but the instances differ: ${[...copies].join(' and ')}`);
}

/**
 * Throws if the primary lacks an acknowledged row that survived the incident on some disk. There are two exceptions:
 * - The row was lost in an ordinary failover.
 * - A script has warned about the host with the row, and that host's data has been set aside.
 */
export function checkLostRowsWereReported(ledger: Ledger): void {
  if (readInstanceHosts().size === 0) return;
  const missing = listMissingRows();
  if (missing === null) throw new Finding('"finished", but the node with a replica has no primary');
  const setAside = [...ledger.namedHosts].flatMap(readSetAsideRows);
  const isAccepted = (row: string) =>
    row === ledger.unsent
      ? !ledger.wasHeld || setAside.includes(row) // without a hold, it was an ordinary failover
      : ledger.hasForcedPromotion && setAside.includes(row);
  const lost = missing.filter((row) => !ledger.destroyed.has(row) && !isAccepted(row));
  if (lost.length > 0)
    throw new Finding(`committed rows are missing from the primary: ${lost.join(', ')}`);
}

/** Returns the acknowledged rows that the primary lacks, or null if there is no primary. */
export function listMissingRows(): readonly string[] | null {
  const primary = readInstanceHosts().get(readWorld('state/primary'));
  if (primary === undefined) return null;
  return readLines('acknowledged-rows').filter((row) => !readCommittedRows(primary).includes(row));
}

/**
 * Lists the safety violations after a network partition. The argument `missing` has the rows that the primary lacks.
 * There are two rules:
 * - The instance that took over during the partition must be the primary.
 * - The former primary's last row, which it never sent, must have been set aside.
 */
export function listPartitionViolations(
  missing: readonly string[],
  setAside: readonly string[],
): readonly string[] {
  const unsent = readWorld('state/unsent-row');
  const newer = missing.filter((row) => row !== unsent);
  return [
    ...(newer.length > 0
      ? [
          `the stale instance of app:n1 became its primary, without ${pluralize(newer.length, 'commit')} that the other side of the partition had acknowledged`,
        ]
      : []),
    ...(missing.includes(unsent) && !setAside.includes(unsent)
      ? ['the last commit of the former primary of app:n1 was not set aside']
      : []),
  ];
}
