// The output of triage.sh --json. A value that could not be determined is omitted, never false or 0.

import * as z from 'zod';
import { absolutePath, hostMode, id, line, type ValueOf, word } from '../cluster/hosts.ts';

/** A time in UTC, to the second. */
const time = line.regex(/^\d{4}-\d\d-\d\dT\d\d:\d\d:\d\dZ$/u);
const sha256 = line.regex(/^[0-9a-f]{64}$/u);
/** The id of an etcd member or cluster, in hexadecimal as etcd prints it. */
const etcdId = line.regex(/^[0-9a-f]{1,16}$/u);
const count = z.int().min(0);

/**
 * leader, no-leader: as the member reports. unsettled: it names a leader but cannot serve reads.
 * closed: connection refused. silent: unreachable. mute: connected, but no response. none: the probe
 * did not finish. unasked: no client certificate to query it with. broken: the query failed.
 */
const memberState = z.enum([
  ...(['leader', 'no-leader', 'unsettled', 'unasked', 'broken'] as const),
  ...(['mute', 'closed', 'silent', 'none'] as const),
]);
const serviceState = z.enum(['running', 'gone', 'unknown']);
const portState = z.enum(['open', 'closed', 'unreachable']);
/** An HTTP status, or why there is none. */
const apiState = line.regex(/^([1-5]\d\d|refused|timeout|failed)$/u);

/** What a member reports about itself. raftIndex is its applied index. */
const memberFields = {
  etcd: memberState.optional(),
  /** The error, if the query failed. */
  detail: z.string().optional(),
  clusterId: etcdId.optional(),
  memberId: etcdId.optional(),
  raftTerm: count.optional(),
  revision: count.optional(),
  raftIndex: count.optional(),
  committed: count.optional(),
  keys: count.optional(),
  databaseBytes: count.optional(),
  /** Seconds between its clock and that of this host. */
  clockGap: count.optional(),
};

const addressObject = z.strictObject({
  ...memberFields,
  address: word.optional(),
  apiPort: portState.optional(),
  api: apiState.optional(),
  peerPort: portState.optional(),
});

/** The state of a host as probed from this host. Of its addresses, the one with the most informative answer is used. */
const hostObject = z.strictObject({
  ...memberFields,
  mode: hostMode,
  apiPort: portState.optional(),
  api: apiState.optional(),
  addresses: z.array(addressObject).optional(),
});

/**
 * The local etcd data. state: running (reported by etcd), copy (read with --deep), stopped (file
 * metadata only), absent, unread (no response, or not root), client (client hosts have none).
 */
const dataObject = z.strictObject({
  state: z.enum(['running', 'copy', 'stopped', 'absent', 'unread', 'client']),
  database: z.enum(['absent', 'file', 'directory', 'link', 'mount', 'other']).optional(),
  inUse: z.boolean().optional(),
  clusterId: etcdId.optional(),
  memberId: etcdId.optional(),
  revision: count.optional(),
  keys: count.optional(),
  raftIndex: count.optional(),
  committed: count.optional(),
  raftTerm: count.optional(),
  /** A lower bound, from the name of the last WAL file. */
  raftIndexAtLeast: count.optional(),
  snapTerm: count.optional(),
  snapIndex: count.optional(),
  logFiles: count.optional(),
  databaseBytes: count.optional(),
  /** Everything below etcd/member. */
  bytes: count.optional(),
  lastWrite: time.optional(),
  /** The recovery that restored this data. */
  restoredBy: line.optional(),
  /** What would be lost by restoring from this host's own etcd data. */
  loss: line.optional(),
  deepSeconds: count.optional(),
});

const snapshotObject = z.strictObject({
  path: absolutePath,
  bytes: count.optional(),
  written: time.optional(),
  kind: z.enum(['saved', 'raw', 'archive', 'encrypted', 'broken']).optional(),
  revision: count.optional(),
  keys: count.optional(),
  /** The storage version of etcd. */
  storage: line.optional(),
  checksum: z.enum(['good', 'bad']).optional(),
  /** The fingerprint of its CA. Omitted if that differs from this host's CA. */
  ca: sha256.optional(),
});

const findingObject = z.strictObject({
  level: z.enum(['problem', 'unknown', 'note', 'ok']),
  about: word,
  what: line,
  expected: line.optional(),
  found: z.string().optional(),
  remedy: line.optional(),
  /** The lines to paste, if the remedy has any. */
  commands: z.array(line).optional(),
});

/** The report that triage.sh --json prints on one host. */
export const evidenceObject = z.strictObject({
  format: z.literal('evidence/1'),
  /** When it was collected, by the clock of this host. */
  time,
  cluster: id,
  /** Digest of the inventory of the bundle, as in plan.json. */
  inventory: sha256,
  /** The host on which it was collected. */
  host: id,
  machine: z.strictObject({ name: line, bash: line, root: z.boolean() }),
  /**
   * kept: enough hosts for the quorum have a leader. split: two clusters have one. unclear: no clear
   * answer, or fewer hosts have a leader, as during a recovery.
   */
  verdict: z.strictObject({
    state: z.enum(['kept', 'lost', 'unclear', 'split']),
    words: line,
    servers: count,
    quorum: count,
  }),
  /** Every host of the plan, by id. */
  hosts: z.record(id, hostObject),
  data: dataObject,
  swarm: z
    .strictObject({
      state: word.optional(),
      complaint: z.string().optional(),
      autolocked: z.boolean().optional(),
    })
    .optional(),
  /** RUNNING/WANTED replicas of the services of the plan. */
  services: z.record(word, line).optional(),
  controlPlane: z
    .strictObject({ container: serviceState.optional(), unit: serviceState.optional() })
    .optional(),
  certificates: z
    .strictObject({ ca: sha256.optional(), until: z.record(word, time).optional() })
    .optional(),
  tools: z
    .record(
      word,
      z.strictObject({
        state: z.enum(['ok', 'missing', 'unusable']),
        complaint: z.string().optional(),
      }),
    )
    .optional(),
  snapshots: z.array(snapshotObject),
  /** The recoveries that have left a directory on this host, and how far each of them got. */
  recoveries: z.array(
    z.strictObject({
      folder: line,
      state: z.enum(['begun', 'restored', 'started', 'cleared', 'returned', 'closed', 'undone']),
    }),
  ),
  /** The database nodes that a recovery keeps read-only, as DATABASE:NODE. */
  holds: z.array(line).optional(),
  findings: z.array(findingObject),
  /** Probes that timed out. */
  unanswered: z.array(word),
});
export type Evidence = ValueOf<typeof evidenceObject>;

/** The JSON Schema (draft 2020-12) of the evidence. */
export function evidenceSchema(): Readonly<Record<string, unknown>> {
  return {
    title: 'Evidence of one host',
    description: 'Printed by "triage.sh --json", read by "triage.sh --compare" and "plan choose".',
    ...z.toJSONSchema(evidenceObject, { target: 'draft-2020-12', reused: 'ref' }),
  };
}
