// Judges a drill from the state of the simulated cluster, and not from what the scripts have printed.

import { pluralize } from '../text/pluralize.ts';
import { type Incident, wasPartitioned } from './incident.ts';
import {
  isServing,
  listLostWrites,
  listUnfinishedWork,
  markRetiredHostsGone,
} from './invariants.ts';
import { listMissingRows, listPartitionViolations, readSetAsideRows } from './rows.ts';
import { changeWorld, readLines, readWorld } from './world.ts';

export interface Verdict {
  readonly unfinished: readonly string[];
  readonly lost: readonly string[];
  /** The rows that the cluster lacks, but that survive in set-aside data. The operator can copy them back by hand. */
  readonly setAside: readonly string[];
  readonly unsafe: readonly string[];
}

export function judgeDrill(incident: Incident): Verdict {
  const { hosts, firstHost, replica, rejoin } = incident;
  changeWorld('settle_events; tick 15');
  const hasQuorum = hosts.some(({ id, mode }) => mode === 'server' && isServing(id));
  const hasDatabase = readWorld('state/database/app.json') !== '';
  const rows = replica === null ? [] : listMissingRows();
  const kept = hosts.map(({ id }) => ({
    id,
    rows: readSetAsideRows(id).filter((row) => rows?.includes(row)),
  }));
  const keptRows = kept.flatMap((host) => host.rows);
  const lostRows = rows?.filter((row) => !keptRows.includes(row)) ?? [];
  const writes = listLostWrites(incident);
  const dropped = hosts.filter(({ id }) => readLines('dropped-hosts').includes(id));
  // Removing a host whose disk is intact is a mistake, unless the inventory asks for that (`rejoin: guide`).
  const needless = dropped.filter(
    ({ outcome }) => rejoin !== 'guide' && (outcome === 'alive' || outcome === 'returning'),
  );
  return {
    unfinished: [
      ...(hasQuorum
        ? listUnfinishedWork(markRetiredHostsGone(incident), firstHost)
        : ['etcd has no quorum']),
      ...(hasDatabase ? [] : ['database app no longer exists']),
      ...(rows === null ? ['app:n1 has no primary'] : []),
    ],
    lost: [
      ...(writes.length > 0
        ? [`${pluralize(writes.length, 'change')} that the Control Plane had acknowledged`]
        : []),
      ...(lostRows.length > 0 ? [`${pluralize(lostRows.length, 'committed row')} of app:n1`] : []),
      ...dropped.map(
        ({ id }) => `the old database instance on ${id}, with any rows that it had not replicated`,
      ),
    ],
    setAside: kept
      .filter((host) => host.rows.length > 0)
      .map((host) => `${pluralize(host.rows.length, 'committed row')} of app:n1, on ${host.id}`),
    unsafe: [
      ...new Set(readLines('violations')),
      ...(wasPartitioned(incident) ? listPartitionViolations(rows ?? [], keptRows) : []),
      ...needless.map(({ id }) => `${id} was removed, although its disk had survived the incident`),
    ],
  };
}

export const hasPassed = ({ unfinished, unsafe }: Verdict): boolean =>
  unfinished.length + unsafe.length === 0;

export function formatVerdict({ unfinished, lost, setAside, unsafe }: Verdict): string {
  const formatList = (title: string, items: readonly string[]) =>
    items.length === 0
      ? [`${title}: nothing`]
      : [`${title}:`, ...items.map((item) => `  - ${item}`)];
  const outcome =
    unfinished.length > 0
      ? 'NOT recovered'
      : `recovered${unsafe.length > 0 ? ', but NOT SAFELY' : ''}`;
  return [
    `Verdict: the simulated cluster was ${outcome}.`,
    ...formatList('Left to do', [
      ...unfinished,
      ...(setAside.length > 0 ? ['a decision on the rows that were set aside'] : []),
    ]),
    ...formatList('Lost', lost),
    ...(setAside.length > 0 ? formatList('Set aside, for you to merge', setAside) : []),
    ...formatList('Done unsafely', unsafe),
  ].join('\n');
}
