// Text of what scripts have recorded on a host -> its entries, or what is wrong with it and where.

import * as z from 'zod';
import type { ValueOf } from '../cluster/hosts.ts';
import { createDiagnostic, type Diagnostic } from '../diagnostics/diagnostic.ts';
import { tryParseJson } from '../util/objects.ts';

/** What every line has. `run` is the same in the start and the end of one run on one host. */
const common = {
  /** ISO 8601 with the offset of the host, such as 2026-11-27T03:12:00+0100. */
  time: z.string().regex(/^\d{4}-\d\d-\d\dT\d\d:\d\d:\d\d[+-]\d{4}$/u),
  host: z.string(),
  plan: z.string(),
  incident: z.int().min(1),
  script: z.string(),
  run: z.string(),
  /** The user id of the log-in (/proc/self/loginuid); 4294967295 or empty if there is none. */
  login: z.string(),
};

/** A run that begins: the SHA-256 of its text, and its arguments. */
const startEntry = z.strictObject({
  ...common,
  event: z.literal('start'),
  sha256: z.string(),
  arguments: z.array(z.string()),
});

/** A run that ended: exit status, its last guide step, seconds it took, changes it made. */
const endEntry = z.strictObject({
  ...common,
  event: z.literal('end'),
  status: z.int(),
  step: z.string(),
  seconds: z.number(),
  changes: z.int(),
  /** The statement of loss, if there is one by then. */
  loss: z.string().nullable(),
  /** The hosts a person confirmed as stopped, separated by spaces. */
  fenced: z.string().nullable(),
});

const entry = z.discriminatedUnion('event', [startEntry, endEntry]);

/** A line of record.jsonl, which the scripts of earlier releases wrote. */
export type Entry = ValueOf<typeof entry>;

/** The entries of a record. The last line may be cut short by a power cut: that is a warning. */
export function readRecord(
  text: string,
  file: string,
): { readonly entries: readonly Entry[]; readonly diagnostics: readonly Diagnostic[] } {
  const logged = readLog(text);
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

/** The entries of plan-recovery/log: `TIME  SCRIPT  TEXT`, from the first line after all checks on. */
function readLog(text: string): readonly Entry[] {
  const entries: Entry[] = [];
  const lines = text.matchAll(/^(\S+) ([0-9:]+[+-]\d{4}) {2}(\S+-on-(\S+)\.sh) {2}(.*)$/gmu);
  const [, plan = '', incident = '1'] = /plan-recovery\/(\S+?)-([0-9]+)[/ ]/u.exec(text) ?? [];
  let run = { began: 0, changes: 0, step: '', loss: '', fenced: '' };
  for (const [, day, clock, script = '', host = '', said = ''] of lines) {
    const time = `${day}T${clock}`;
    const seconds = Date.parse(time.replace(/(\d\d)$/u, ':$1')) / 1000;
    const known = { time, host, plan, incident: Number(incident), script, login: '' };
    const given = /^All checks passed: (.*)$/u.exec(said)?.[1];
    if (given !== undefined) {
      const fenced = [...given.matchAll(/--fenced (\S+)/gu)].map(([, hosts = '']) => hosts);
      run = { began: seconds, changes: 0, step: '', loss: '', fenced: fenced.join(' ') };
      const began = { event: 'start', sha256: '', arguments: given.split(' ') } as const;
      entries.push({ ...known, run: String(seconds), ...began });
    }
    if (said.startsWith('run: ')) run.changes += 1;
    run.step = /^== (\S+)/u.exec(said)?.[1] ?? run.step;
    run.loss += /^Left out: (.*)$/u.exec(said)?.[1] ?? '';
    const status = /^exit status (\d+)$/u.exec(said)?.[1];
    if (status === undefined) continue;
    const { began, ...rest } = run;
    const ended = { event: 'end', status: Number(status), seconds: seconds - began } as const;
    entries.push({ ...known, run: String(began), ...ended, ...rest });
  }
  return entries;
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
