// Defines the entries from which a post-mortem is built. Entries for the start and end of a script run have the format
// of record.jsonl, a file that older releases wrote. Entries for what happened during a run come only from
// plan-recovery/log.

import * as z from 'zod';
import type { ValueOf } from '../cluster/hosts.ts';

/** The fields that every entry has. The start and the end of one script run have the same `run` value. */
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
  /** The user who started the script with sudo, or root. Missing in older logs, which have no JSON events. */
  user: z.string().optional(),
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

/** Something that happened during a script run. A `target` is a node (DATABASE:NODE) or a whole database. */
export type Finding =
  | { readonly kind: 'api' | 'verified' }
  | {
      readonly kind: 'decisions';
      readonly decisionByHost: Readonly<Record<string, string>>;
      readonly user?: string | undefined;
    }
  /**
   * An instance was chosen for promotion. If `node` is set, the promotion has also begun. Older logs never set `node`.
   */
  | {
      readonly kind: 'candidate';
      readonly instance: string;
      readonly instanceHost: string;
      readonly node?: string;
      /** The instances that the promotion leaves out. */
      readonly without?: readonly string[];
    }
  /** The state in which a script has seen a node, `age` seconds before it logged that. */
  | {
      readonly kind: 'sighting';
      readonly node: string;
      readonly state: string;
      readonly age: number;
    }
  /** Commits or data of an instance that its node goes on without. */
  | { readonly kind: 'left-out'; readonly instance: string; readonly text: string }
  | { readonly kind: 'promotion'; readonly instance: string; readonly node: string }
  | { readonly kind: 'removal'; readonly database: string; readonly targets: readonly string[] }
  | { readonly kind: 'dropped'; readonly target: string }
  | {
      readonly kind: 'database';
      readonly database: string;
      readonly status: string;
      readonly work: readonly string[];
    }
  | { readonly kind: 'repair'; readonly text: string; readonly database?: string }
  | {
      readonly kind:
        | 'repairing'
        | 'tolerance'
        | 'failure'
        | 'loss'
        | 'fenced'
        | 'confirmed'
        | 'restore-plan'
        | 'split-brain';
      readonly text: string;
    };

export type Fact = Finding & ValueOf<z.ZodObject<typeof common>> & { readonly event: 'fact' };

export type Entry = ValueOf<typeof entrySchema> | Fact;
