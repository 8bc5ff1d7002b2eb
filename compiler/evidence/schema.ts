// Defines the triage report, which triage.sh --json prints. A value that could not be determined is omitted, and is
// never reported as false or 0.

import * as z from 'zod';
import { absolutePath, hostMode, id, line, type ValueOf, word } from '../cluster/hosts.ts';
import { databaseNodeSchema } from './database-node.ts';

/** A time in UTC, to the second. */
const time = line.regex(/^\d{4}-\d\d-\d\dT\d\d:\d\d:\d\dZ$/u);
const sha256 = line.regex(/^[0-9a-f]{64}$/u);
/** The id of an etcd member or cluster, in hexadecimal as etcd prints it. */
const etcdId = line.regex(/^[0-9a-f]{1,16}$/u);
const count = z.int().min(0);

/**
 * The result of probing an etcd member:
 * - `leader`, `no-leader`: the member reports that it has a leader, or that it has none.
 * - `unsettled`: the member names a leader, but cannot serve reads.
 * - `closed`: the connection was refused.
 * - `silent`: the host is unreachable.
 * - `mute`: the member accepted the connection, but did not respond.
 * - `none`: the probe did not finish.
 * - `unasked`: this host has no client certificate for the query.
 * - `broken`: the query failed.
 */
const memberState = z.enum([
  ...(['leader', 'no-leader', 'unsettled', 'unasked', 'broken'] as const),
  ...(['mute', 'closed', 'silent', 'none'] as const),
]);
const serviceState = z.enum(['running', 'gone', 'unknown']);
const portState = z.enum(['open', 'closed', 'unreachable']);
/** The HTTP status from a host's API, or the reason why the API gave no status. */
const apiState = line.regex(/^([1-5]\d\d|refused|timeout|failed)$/u);

/** What an etcd member reports about itself. `raftIndex` is the index of the last Raft entry that it has applied. */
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
  /** The difference in seconds between the member's clock and this host's clock. */
  clockGap: count.optional(),
};

const addressObject = z.strictObject({
  ...memberFields,
  address: word.optional(),
  apiPort: portState.optional(),
  api: apiState.optional(),
  peerPort: portState.optional(),
});

/**
 * What triage.sh has found out about one host of the cluster. If the host answers at several addresses, the most
 * informative answer is used.
 */
const hostObject = z.strictObject({
  ...memberFields,
  mode: hostMode,
  apiPort: portState.optional(),
  api: apiState.optional(),
  addresses: z.array(addressObject).optional(),
});

/**
 * This host's etcd data. `state` says where the values come from:
 * - `running`: the running etcd has reported them.
 * - `copy`: --deep has read them from a copy of the data.
 * - `stopped`: etcd is stopped, so only file metadata is known.
 * - `absent`: there is no data.
 * - `unread`: etcd did not respond, or the script did not run as root.
 * - `client`: this is a client host, which has no etcd data.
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
  /** A lower bound for the Raft index, taken from the name of etcd's last WAL file. */
  raftIndexAtLeast: count.optional(),
  snapTerm: count.optional(),
  snapIndex: count.optional(),
  logFiles: count.optional(),
  databaseBytes: count.optional(),
  /** The total size of the files under etcd/member. */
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
  /** The fingerprint of the backup's CA certificate. Omitted if that CA is not the one that this host uses. */
  ca: sha256.optional(),
});

const findingObject = z.strictObject({
  level: z.enum(['problem', 'unknown', 'note', 'ok']),
  about: word,
  what: line,
  expected: line.optional(),
  found: z.string().optional(),
  remedy: line.optional(),
  /** The commands that fix the problem, if there are any. */
  commands: z.array(line).optional(),
});

/** The report that triage.sh --json prints on one host. */
export const evidenceObject = z.strictObject({
  format: z.literal('evidence/1'),
  /** When the report was made, by this host's clock. */
  time,
  cluster: id,
  /** The digest of the bundle's inventory, as in plan.json. */
  inventory: sha256,
  /** The host on which the report was made. */
  host: id,
  machine: z.strictObject({ name: line, bash: line, root: z.boolean() }),
  /**
   * Whether the cluster has quorum. `state` is one of:
   * - `kept`: enough servers for quorum have a leader.
   * - `lost`: quorum is lost.
   * - `split`: two clusters each have a leader.
   * - `unclear`: the probes gave no clear answer, or too few servers have a leader, as during a recovery.
   */
  verdict: z.strictObject({
    state: z.enum(['kept', 'lost', 'unclear', 'split']),
    words: line,
    servers: count,
    quorum: count,
  }),
  /** Every host of the inventory, by id. */
  hosts: z.record(id, hostObject),
  data: dataObject,
  swarm: z
    .strictObject({
      state: word.optional(),
      complaint: z.string().optional(),
      autolocked: z.boolean().optional(),
    })
    .optional(),
  /** The replica count of each Control Plane service, as RUNNING/WANTED. */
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
  /** The table of database nodes. Without etcd, it has only those with an instance on this host. */
  nodes: z.array(databaseNodeSchema).optional(),
  findings: z.array(findingObject),
  /** The names of the queries that timed out while triage.sh was collecting facts. */
  unanswered: z.array(word),
});
export type Evidence = ValueOf<typeof evidenceObject>;

/** The JSON Schema (draft 2020-12) of a triage report. */
export function buildTriageReportSchema(): Readonly<Record<string, unknown>> {
  return {
    title: 'Evidence of one host',
    description: 'Printed by "triage.sh --json", read by "triage.sh --compare" and "plan choose".',
    ...z.toJSONSchema(evidenceObject, { target: 'draft-2020-12', reused: 'ref' }),
  };
}
