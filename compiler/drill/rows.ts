// Checks that the simulated database node that has a replica loses no row without the operator being told.

import { pluralize } from '../text/pluralize.ts';
import type { Incident } from './incident.ts';
import { Finding } from './invariants.ts';
import { listWorld, type Result, readHost, readLines, readWorld } from './world.ts';

/** What the operator has been told, and has decided. */
export interface Ledger {
  /** Rows that no surviving disk had after the incident. */
  readonly destroyed: ReadonlySet<string>;
  /** The row that the primary committed as it failed, if any. */
  readonly unsent: string;
  wasHeld: boolean;
  hasForcedPromotion: boolean;
  /** The hosts whose instances a "Data loss:" or "At risk:" line has named. */
  readonly namedHosts: Set<string>;
}

function getInstanceDirectory(host: string): string {
  return `disk/${host}${readHost(host, 'data')}/instances/db-1`;
}

function readRows(host: string, directory = 'pgdata'): readonly string[] {
  return readLines(`${getInstanceDirectory(host)}/${directory}/commits`);
}

export function readSetAsideRows(host: string): readonly string[] {
  return listWorld(getInstanceDirectory(host))
    .filter((name) => name.startsWith('pgdata.set-aside'))
    .flatMap((name) => readRows(host, name));
}

/** The hosts that have an instance of the node now, by instance. */
function readInstances(): ReadonlyMap<string, string> {
  const entries = listWorld('state/instance').map((id) => [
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
 * Records the state of the rows, and must be called right after the incident. With `rejoin: guide`, the other servers'
 * disks count as destroyed, because that procedure discards them.
 */
export function openLedger({ hosts, firstHost, rejoin }: Incident): Ledger {
  const kept = hosts
    .filter(({ id, mode }) => id === firstHost || mode === 'client' || rejoin !== 'guide')
    .filter(({ outcome }) => outcome === 'alive' || outcome === 'returning')
    .flatMap(({ id }) => readRows(id));
  return {
    destroyed: new Set(readLines('acknowledged-rows').filter((row) => !kept.includes(row))),
    unsent: readWorld('state/unsent-row'),
    wasHeld: false,
    hasForcedPromotion: false,
    namedHosts: new Set(),
  };
}

export function updateLedger(ledger: Ledger, commandLine: string, { output }: Result): void {
  ledger.wasHeld ||= /^Holding /mu.test(output);
  ledger.hasForcedPromotion ||= commandLine.includes('--promote');
  for (const [line] of output.matchAll(/^(?:Data loss: Commits|At risk: any commit) .*/gmu)) {
    for (const [, host = ''] of line.matchAll(/app-\S+ on ([\w-]+)/gu)) ledger.namedHosts.add(host);
  }
}

/**
 * Checks that, if the scripts report the database as `ok`, the node has a primary and all its instances have the same
 * rows.
 */
export function checkVerdict({ output }: Result): void {
  const instances = readInstances();
  if (!/^app +ok /mu.test(output) || instances.size === 0) return;
  const copies = new Set([...instances.values()].map((host) => readRows(host).join()));
  if (copies.size > 1)
    throw new Finding(`"ok", but the instances differ: ${[...copies].join(' and ')}`);
}

/**
 * Checks that every acknowledged row on a surviving disk is on the primary. A row may be missing only after an ordinary
 * failover, or if a warning has named its host and that host's data has been set aside.
 */
export function checkRows(ledger: Ledger): void {
  if (readInstances().size === 0) return;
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
  const primary = readInstances().get(readWorld('state/primary'));
  if (primary === undefined) return null;
  return readLines('acknowledged-rows').filter((row) => !readRows(primary).includes(row));
}

/**
 * Lists what is unsafe about the outcome of a network partition, given the rows that the primary lacks. The instance
 * that took over during the partition must be the primary. It cannot have the row that only the former primary had, so
 * that row must have been set aside.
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
