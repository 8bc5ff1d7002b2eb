// Runs ShellCheck and converts its findings to diagnostics.

import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { availableParallelism, tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import * as z from 'zod';
import { createDiagnostic, type Diagnostic, sortDiagnostics } from '../diagnostics/diagnostic.ts';
import { failBecause, type Reason, type Result } from '../diagnostics/result.ts';
import { runProcess } from '../io/process.ts';
import { type DownloadOptions, findShellcheck, type Tool } from './find-shellcheck.ts';
import { dropSharedFunctions, readDistinctScripts, type ScriptText } from './shapes.ts';

/** The ShellCheck that was used, or why there is none. */
export type Linter = (
  | { readonly found: true; readonly from: string; readonly version: string }
  | { readonly found: false; readonly because: string }
) & {
  /** Why the syntax check with "bash -n" was skipped. */
  readonly unchecked?: string;
};

export interface LintResult {
  readonly linter: Linter;
  readonly findings: readonly Diagnostic[];
}

export interface LintOptions extends DownloadOptions {
  /**
   * The value of --shellcheck. If null, ShellCheck is looked up on the PATH, and then in the npm package shellcheck.
   */
  readonly given: string | null;
  /** Also lint the shared functions. They do not depend on the inventory, so only tests set this. */
  readonly complete?: boolean;
  /** The parent directory for temporary files. */
  readonly tempDir?: string;
  /** Timeout per ShellCheck process, in milliseconds. */
  readonly limit?: number;
  readonly progress?: (doing: string) => void;
}

/** Lints the scripts in parallel. If several differ only in IDs, addresses and paths, only the first is linted. */
export async function lintScripts(
  directory: string,
  paths: readonly string[],
  {
    given,
    complete = false,
    tempDir: base = tmpdir(),
    limit = 180_000,
    progress = () => {},
    ...download
  }: LintOptions,
): Promise<LintResult> {
  progress('Looking for ShellCheck');
  const search = await findShellcheck(given, download);
  if (!search.ok) return { linter: { found: false, because: search.reason }, findings: [] };
  const { tool } = search;
  const { from, version } = tool;
  const distinct = readDistinctScripts(directory, paths);
  const scripts = complete ? distinct : distinct.map(dropSharedFunctions);
  const tempDir = mkdtempSync(join(base, 'lint-'));
  try {
    // Write synchronously, so that cleanup after a signal does not race with pending writes.
    for (const { path, text } of scripts) {
      mkdirSync(dirname(join(tempDir, path)), { recursive: true });
      writeFileSync(join(tempDir, path), text);
    }
    let done = 0;
    const count = (some: number) => {
      done += some;
      progress(`Linting with ShellCheck ${version}: ${done} of ${scripts.length} distinct scripts`);
    };
    count(0);
    const linted = await lintInParallel(splitIntoBatches(scripts), async (batch) => {
      const found = await runShellcheck(tool, tempDir, batch, limit);
      if (found.ok) count(batch.length);
      return found;
    });
    if (!linted.ok) {
      return { linter: { found: false, because: `${from}: ${linted.reason}` }, findings: [] };
    }
    const linter = { found: true, from, version } as const;
    return { linter, findings: sortDiagnostics(linted.findings) };
  } finally {
    rmSync(tempDir, { recursive: true, force: true });
  }
}

/** Groups the scripts into batches, largest first, so that ShellCheck has to start less often. */
function splitIntoBatches(scripts: readonly ScriptText[]): readonly (readonly string[])[] {
  const linesAtOnce = 1500;
  const all: string[][] = [];
  let lines = Number.POSITIVE_INFINITY;
  const sized = scripts.map(({ path, text }) => ({ path, lines: text.split('\n').length }));
  for (const script of sized.sort((a, b) => b.lines - a.lines)) {
    if (lines + script.lines > linesAtOnce) {
      all.push([]);
      lines = 0;
    }
    all.at(-1)?.push(script.path);
    lines += script.lines;
  }
  return all;
}

type Findings = Result<{ findings: readonly Diagnostic[] }, Reason>;

/** Lints one batch per processor at a time, and stops at the first failure. */
async function lintInParallel(
  batches: readonly (readonly string[])[],
  lint: (batch: readonly string[]) => Promise<Findings>,
): Promise<Findings> {
  const results: Findings[] = [];
  const queue = batches.values();
  const lintQueuedBatches = async () => {
    for (const batch of queue) {
      if (results.some(({ ok }) => !ok)) return;
      results.push(await lint(batch));
    }
  };
  await Promise.all(Array.from({ length: availableParallelism() }, lintQueuedBatches));
  const findings = results.flatMap((result) => (result.ok ? result.findings : []));
  return results.find(({ ok }) => !ok) ?? { ok: true, findings };
}

/** ShellCheck's json1 output. */
const outputSchema = z.object({
  comments: z.array(
    z.object({
      file: z.string(),
      line: z.int(),
      endLine: z.int().optional(),
      column: z.int(),
      endColumn: z.int().optional(),
      level: z.string(),
      code: z.int(),
      message: z.string(),
    }),
  ),
});

async function runShellcheck(
  tool: Tool,
  directory: string,
  paths: readonly string[],
  limit: number,
): Promise<Findings> {
  const args = ['--norc', '--format=json1', '--severity=style', '--', ...paths];
  const ran = await runProcess(tool.command, args, { cwd: directory, timeoutMs: limit });
  const { stdout, failure, status } = ran;
  // ShellCheck exits with 1 for findings and with higher statuses for its own errors.
  if (failure !== null || status === null || status > 1) {
    return failBecause(failure ?? `exited with status ${status}: ${ran.firstLine ?? 'no output'}`);
  }
  const comments = parseShellcheckOutput(stdout);
  if (comments === null)
    return failBecause(`its result cannot be read: ${ran.firstLine ?? 'no output'}`);
  const findings = comments.map((comment) => {
    const { file, line, column, endLine, endColumn } = comment;
    const end = endLine === line && endColumn !== undefined ? endColumn : column;
    return createDiagnostic(
      'CHK002',
      [file, { line, column, end: { line, column: Math.max(column, end) } }],
      {
        what: `SC${comment.code} (${comment.level}): ${comment.message}`,
        why: 'Every script must pass ShellCheck at severity style, with its optional checks.',
        remedy: 'This is a bug in plan. Please report it and attach the inventory.',
      },
    );
  });
  return { ok: true, findings };
}

/**
 * Parses the findings in ShellCheck's JSON output, which calls them comments. Returns null if the output is invalid.
 */
function parseShellcheckOutput(stdout: string): z.output<typeof outputSchema>['comments'] | null {
  // Skip to the start of the JSON, because npm's wrapper for ShellCheck may print lines of its own first.
  const start = stdout.indexOf('{"comments"');
  if (start < 0) return null;
  try {
    const read = outputSchema.safeParse(JSON.parse(stdout.slice(start)));
    return read.success ? read.data.comments : null;
  } catch {
    return null;
  }
}
