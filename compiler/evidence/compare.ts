// Ranks hosts by their triage.sh reports. It runs templates/triage/compare.jq, as triage.sh --compare does.

import { loadJq } from 'jq-wasm';
import * as z from 'zod';
import { asRecord, tryParseJson } from '../io/json.ts';
import { evidenceObject } from './schema.ts';

export interface EvidenceFile {
  readonly file: string;
  readonly text: string;
}

export interface ComparisonRequest {
  readonly files: readonly EvidenceFile[];
  /** The ids of hosts to leave out of the comparison. */
  readonly without: readonly string[];
  /** The current time, in seconds since the epoch. */
  readonly now: number;
  /** The text of compare.jq. */
  readonly program: string;
}

const comparisonObject = z.object({
  /** The recommended recovery host, or null if there are problems. */
  host: z.string().nullable(),
  because: z.string().nullable(),
  /** A backup on the recommended host that is newer than the data of every etcd member, or null if there is none. */
  snapshot: z.object({ path: z.string(), revision: z.int() }).nullable(),
  ranking: z.array(
    z.object({
      host: z.string(),
      revision: z.int(),
      raftIndex: z.int().nullable(),
      clusterId: z.string().nullable(),
      lastWrite: z.string().nullable(),
      time: z.string(),
      source: z.string(),
      loss: z.string(),
    }),
  ),
  snapshots: z.array(
    z.object({
      host: z.string(),
      path: z.string(),
      revision: z.int(),
      written: z.string().nullable(),
      loss: z.string(),
    }),
  ),
  problems: z.array(z.string()),
  notes: z.array(z.string()),
  /** The human-readable report. */
  lines: z.array(z.string()),
});
export type Comparison = z.output<typeof comparisonObject>;

/** Compares the hosts' triage reports, and recommends a recovery host. Throws only if the jq program has a bug. */
export async function compareTriageReports(request: ComparisonRequest): Promise<Comparison> {
  const jq = await loadJq();
  const { stdout, stderr, exitCode } = jq.raw(
    JSON.stringify(request.files.map(parseTriageReport)),
    request.program,
    [
      ...['--argjson', 'now', String(Math.floor(request.now))],
      ...['--argjson', 'without', JSON.stringify(request.without)],
      ...['--arg', 'preferred', ''],
    ],
  );
  if (exitCode !== 0) throw new Error(`compare.jq failed: ${stderr}`);
  return comparisonObject.parse(JSON.parse(stdout));
}

/** Parses and validates a triage report, as input for compare.jq. */
function parseTriageReport({ file, text }: EvidenceFile) {
  const evidence = tryParseJson(text);
  if (evidence === undefined) return { file, problem: 'not valid JSON' };
  const read = evidenceObject.safeParse(evidence);
  // Report schema errors only for triage reports. compare.jq rejects any other file with a clearer message.
  if (read.success || asRecord(evidence).format !== 'evidence/1') return { file, evidence };
  const [issue] = read.error.issues;
  return { file, problem: `${issue?.path.join('.')}: ${issue?.message}` };
}
