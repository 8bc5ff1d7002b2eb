// Reads a host's log. Also reads record.jsonl, the file that scripts of the old format plan/3 wrote instead of a log.

import { createDiagnostic, type Diagnostic } from '../diagnostics/diagnostic.ts';
import { tryParseJson } from '../io/json.ts';
import { type Entry, entrySchema } from './entry.ts';
import { parseLog } from './log.ts';

const useOriginal = "Use the unmodified plan-recovery/log from the host's data directory.";

/** Parses one host's log file. A truncated last line is only a warning, because a power cut can cause it. */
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
    const read = entrySchema.safeParse(tryParseJson(line));
    if (read.success) entries.push(read.data);
    else diagnostics.push(describeInvalidLine(file, at + 1, at === lines.length - 1));
  }
  const isOnlyCutShort = diagnostics.length === 1 && diagnostics[0]?.code === 'RCD002';
  if (entries.length === 0 && !isOnlyCutShort)
    return { entries, diagnostics: [describeNonLogFile(file)] };
  return { entries, diagnostics };
}

function describeNonLogFile(file: string): Diagnostic {
  return createDiagnostic('RCD001', [file, { line: 1, column: 1 }], {
    what: 'this file is not a log of the recovery scripts',
    why: 'None of its lines is a log entry.',
    remedy: useOriginal,
  });
}

function describeInvalidLine(file: string, line: number, cut: boolean): Diagnostic {
  return createDiagnostic(cut ? 'RCD002' : 'RCD001', [file, { line, column: 1 }], {
    what: cut ? 'the last line is incomplete' : 'this line is not a valid log entry',
    why: cut
      ? 'The host probably lost power while writing it. The other lines are still used.'
      : 'The timeline would be incomplete.',
    remedy: cut ? 'Copy the file again, unless the host did lose power.' : useOriginal,
  });
}
