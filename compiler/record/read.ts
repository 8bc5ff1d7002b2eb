// Reads a host's log, or the record.jsonl that plan/3 scripts wrote.

import * as z from 'zod';
import type { ValueOf } from '../cluster/hosts.ts';
import { createDiagnostic, type Diagnostic } from '../diagnostics/diagnostic.ts';
import { tryParseJson } from '../io/json.ts';
import { parseLog } from './log.ts';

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

const entry = z.discriminatedUnion('event', [startEntry, endEntry]);

/** The start or end of a run. */
export type Entry = ValueOf<typeof entry>;

/** A truncated last line is only a warning, because a power cut can cause it. */
export function readRecord(
  text: string,
  file: string,
): { readonly entries: readonly Entry[]; readonly diagnostics: readonly Diagnostic[] } {
  const logged = parseLog(text);
  if (logged.length > 0) return { entries: logged, diagnostics: [] };
  const entries: Entry[] = [];
  const diagnostics: Diagnostic[] = [];
  const lines = text.split('\n');
  for (const [at, line] of lines.entries()) {
    if (line === '') continue;
    const read = entry.safeParse(tryParseJson(line));
    if (read.success) entries.push(read.data);
    else diagnostics.push(unreadable(file, at + 1, at === lines.length - 1));
  }
  if (entries.length === 0 && diagnostics.length === 0)
    diagnostics.push(unreadable(file, 1, false));
  return { entries, diagnostics };
}

function unreadable(file: string, line: number, cut: boolean): Diagnostic {
  return createDiagnostic(cut ? 'RCD002' : 'RCD001', [file, { line, column: 1 }], {
    what: cut ? 'the last line is incomplete' : 'this line is not a valid log entry',
    why: cut
      ? 'The host probably lost power while writing it. The other lines are still used.'
      : 'The timeline would have a gap.',
    remedy: cut
      ? 'Copy the file again, unless the host did lose power.'
      : "Use the unmodified plan-recovery/log from the host's data directory.",
  });
}
