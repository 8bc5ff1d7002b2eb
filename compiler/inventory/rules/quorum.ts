import { formatHostState } from '../../cluster/hosts.ts';
import { assessQuorum, chooseRecoveryHost } from '../../cluster/quorum.ts';
import type { Diagnostic } from '../../diagnostics/diagnostic.ts';
import type { Path } from '../json.ts';
import {
  type Draft,
  type DraftHost,
  formatHostName,
  listHostIds,
  listUnknownLostNames,
  listVoters,
  type Reporter,
  type Rule,
} from './draft.ts';

export const quorumRules: readonly Rule[] = [checkRecoveryHost, checkServerCount, checkQuorumLost];

/** Checks that the recovery host exists, is a server and is not lost. */
function checkRecoveryHost(draft: Draft, report: Reporter): readonly Diagnostic[] {
  const id = draft.recovery.host;
  if (id === undefined || id === null) return [];
  const path = ['recovery', 'host'];
  const host = draft.hosts.find((each) => each.id === id);
  if (host === undefined) {
    if (draft.hosts.some((each) => each.id === undefined)) return [];
    return [
      report('INV030', path, {
        what: `recovery host "${id}" is not in "hosts"`,
        why: 'The recovery host must be a server host of this cluster.',
        remedy: `Name one of the hosts: ${listHostIds(draft)}.`,
      }),
    ];
  }
  const client = host.mode === 'client' ? [rejectClientAsRecoveryHost(host, path, report)] : [];
  return [...client, ...checkRecoveryHostState(draft, host, path, report)];
}

function rejectClientAsRecoveryHost(host: DraftHost, path: Path, report: Reporter): Diagnostic {
  return report('INV031', path, {
    what: `recovery host ${formatHostName(host)} is a client host`,
    why: 'Only a server host runs etcd and has its certificates.',
    remedy: 'Name a server host, or leave "host" out: plan then chooses one.',
  });
}

/** Checks that the recovery host is not declared down. It may be `replaced`, but only if no server is alive. */
function checkRecoveryHostState(
  draft: Draft,
  host: DraftHost,
  path: Path,
  report: Reporter,
): readonly Diagnostic[] {
  const state = host.state ?? null;
  if (state === null || state === 'alive') return [];
  const alive = draft.hosts.filter(
    (each) => each.mode === 'server' && each.state === 'alive' && each.id !== undefined,
  );
  if (state === 'replaced' && alive.length === 0) return [];
  const instead =
    alive.length === 0
      ? 'No server host is alive: replace one with a new machine and declare it "replaced".'
      : `Name a host that is alive, such as ${alive[0]?.id}. If ${formatHostName(host)} is back, declare it "alive".`;
  return [
    report('INV032', path, {
      what: `recovery host ${formatHostName(host)} is declared ${formatHostState(state)}`,
      why:
        state === 'replaced'
          ? 'A new machine has no data, but a server host that is alive still has its data.'
          : 'The recovery starts on this host and needs its disk and certificates.',
      remedy: instead,
    }),
  ];
}

/** Requires at least one server, and adds a note if there is only one. */
function checkServerCount(draft: Draft, report: Reporter): readonly Diagnostic[] {
  const voters = listVoters(draft);
  if (voters === null || voters.length === 0) return [];
  const { servers } = assessQuorum({ hosts: voters });
  if (servers.length === 0) {
    return [
      report('INV033', ['hosts'], {
        what: 'the inventory has no server host',
        why: 'Only server hosts count for quorum; without one there is nothing to recover.',
        remedy: 'Set "mode" to the etcd_mode that GET /v1/hosts shows.',
      }),
    ];
  }
  if (servers.length > 1) return adviseOnServerCount(servers.length, report);
  return [
    report('INV041', ['hosts'], {
      what: `${servers[0]} is the only server host`,
      why: 'Losing it loses all etcd data.',
      remedy: 'Schedule backups and copy them to another machine.',
    }),
  ];
}

/** Returns advice if the number of servers is even, or is more than seven. */
function adviseOnServerCount(servers: number, report: Reporter): readonly Diagnostic[] {
  const quorum = Math.floor(servers / 2) + 1;
  const spare = servers - quorum;
  const even =
    servers % 2 === 0
      ? [
          report('INV054', ['hosts'], {
            what: `the cluster has an even number of server hosts (${servers}, with a quorum of ${quorum})`,
            why: `It tolerates the loss of ${spare}, no more than a cluster of ${servers - 1}.`,
            remedy: 'No action is required. Consider moving to an odd number.',
          }),
        ]
      : [];
  if (servers <= 7) return even;
  return [
    ...even,
    report('INV055', ['hosts'], {
      what: `the cluster has ${servers} server hosts; at most 7 are recommended`,
      why: `Every write waits for ${quorum} of them.`,
      remedy: 'No action is required. Add further hosts in client mode.',
    }),
  ];
}

/** If the inventory declares lost hosts, checks that quorum is lost and that there is a server to restore on. */
function checkQuorumLost(draft: Draft, report: Reporter): readonly Diagnostic[] {
  const voters = listVoters(draft);
  if (voters === null) return [];
  // If --lost has a misspelled name, we cannot tell whether quorum is lost. Another rule reports the misspelling.
  if (listUnknownLostNames(draft).length > 0) return [];
  const quorum = assessQuorum({ hosts: voters });
  if (quorum.servers.length === 0) return [];
  if (quorum.verdict === 'kept') {
    const absent = quorum.lost.length === 0 ? 'the lost hosts' : quorum.lost.join(', ');
    return [
      report('INV034', ['hosts'], {
        what: `the declared losses do not require a recovery. ${quorum.words}`,
        why: 'The API should still work, and a restore would discard writes made since the snapshot. A pre-incident bundle is compiled instead, covering every possible recovery host.',
        remedy: `Start ${absent}. A host that still has its disk rejoins automatically. If the API is down anyway, a running host may still be a non-voting learner: run triage.sh on each host.`,
      }),
    ];
  }
  if (draft.recovery.host !== null || quorum.verdict !== 'lost') return [];
  if (chooseRecoveryHost({ hosts: voters, recovery: { host: null } }) !== null) return [];
  return [
    report('INV035', ['hosts'], {
      what: `no server host is alive or replaced. ${quorum.words}`,
      why: 'The recovery starts on a server host that is available.',
      remedy:
        'Replace one with a new machine (same address, id and data directory) and declare it ' +
        '"replaced". If a host is back with its disk, declare it "alive".',
    }),
  ];
}
