// The start or end of a script's run, in the form that record.jsonl has.

import * as z from 'zod';
import type { ValueOf } from '../cluster/hosts.ts';

/** `run` pairs the start of a run with its end. */
const common = {
  /** ISO 8601 with the offset of the host, such as 2026-11-27T03:12:00+0100. */
  time: z.string().regex(/^\d{4}-\d\d-\d\dT\d\d:\d\d:\d\d[+-]\d{4}$/u),
  host: z.string(),
  plan: z.string(),
  incident: z.int().min(1),
  script: z.string(),
  run: z.string(),
  /** The login UID (/proc/self/loginuid); 4294967295 or empty if there is none. */
  login: z.string(),
};

const startEntry = z.strictObject({
  ...common,
  event: z.literal('start'),
  sha256: z.string(),
  arguments: z.array(z.string()),
});

const endEntry = z.strictObject({
  ...common,
  event: z.literal('end'),
  status: z.int(),
  step: z.string(),
  seconds: z.number(),
  changes: z.int(),
  /** The data loss that the script reported, if any. */
  loss: z.string().nullable(),
  /** The hosts the operator confirmed as fenced, separated by spaces. */
  fenced: z.string().nullable(),
});

export const entrySchema = z.discriminatedUnion('event', [startEntry, endEntry]);

export type Entry = ValueOf<typeof entrySchema>;
