// Runs ShellCheck and converts its findings to diagnostics.

import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { availableParallelism, tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import * as z from 'zod';
import { createDiagnostic, type Diagnostic, sortDiagnostics } from '../diagnostics/diagnostic.ts';
import { runProcess } from '../io/process.ts';
import { findShellcheck, type Tool } from './find-shellcheck.ts';
import { keepGeneratedSection, readDistinctScripts, type ScriptText } from './shapes.ts';

/** The ShellCheck that was used, or why there is none. */
export type Linter = (
  | { readonly found: true; readonly from: string; readonly version: string }
  | { readonly found: false; readonly because: string }
) & {
  /** Why "bash -n" was left out. */
  readonly unchecked?: string;
};

export interface LintResult {
  readonly linter: Linter;
  readonly findings: readonly Diagnostic[];
}

export interface LintOptions {
  /** The value of --shellcheck. If null, the PATH is tried, then the npm wrapper. */
  readonly given: string | null;
  /** Also lint the shared functions. They do not depend on the inventory, so only tests set this. */
  readonly complete?: boolean;
  /** The parent directory for temporary files. */
  readonly tempDir?: string;
  /** Timeout per ShellCheck process, in milliseconds. */
  readonly limit?: number;
  /** Whether to wait for a slow download. */
  readonly isRequired?: boolean;
  readonly progress?: (doing: string) => void;
}

/** Lints one script of each shape, using all processors. */
export async function lintScripts(
  directory: string,
  paths: readonly string[],
  {
    given,
    complete = false,
    tempDir: base = tmpdir(),
    limit = 180_000,
    isRequired = false,
    progress = () => {},
  }: LintOptions,
): Promise<LintResult> {
  progress('Looking for ShellCheck');
  const tool = await findShellcheck(given, isRequired);
  if (typeof tool === 'string') return { linter: { found: false, because: tool }, findings: [] };
  const { from, version } = tool;
  const distinct = readDistinctScripts(directory, paths);
  const scripts = complete ? distinct : distinct.map(keepGeneratedSection);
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
    const findings = await inParallel(splitIntoBatches(scripts), async (batch) => {
      const found = await runShellcheck(tool, tempDir, batch, limit);
      if (typeof found !== 'string') count(batch.length);
      return found;
    });
    if (typeof findings === 'string') {
      return { linter: { found: false, because: `${from}: ${findings}` }, findings: [] };
    }
    const linter = { found: true, from, version } as const;
    return { linter, findings: sortDiagnostics(findings.flat()) };
  } finally {
    rmSync(tempDir, { recursive: true, force: true });
  }
}

/** Batches scripts, largest first, to amortize ShellCheck's startup time. */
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

/** Runs one task per processor and stops at the first failure, which is a string. */
async function inParallel<Item, Result>(
  items: readonly Item[],
  work: (item: Item) => Promise<Result | string>,
): Promise<readonly Result[] | string> {
  const results: Result[] = [];
  let failure: string | null = null;
  let next = 0;
  const worker = async () => {
    while (next < items.length && failure === null) {
      const item = items[next] as Item;
      next += 1;
      const result = await work(item);
      if (typeof result !== 'string') results.push(result);
      else failure ??= result;
    }
  };
  await Promise.all(Array.from({ length: availableParallelism() }, worker));
  return failure ?? results;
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

/** Returns the findings, or the reason why ShellCheck failed. */
async function runShellcheck(
  tool: Tool,
  directory: string,
  paths: readonly string[],
  limit: number,
): Promise<readonly Diagnostic[] | string> {
  const args = ['--norc', '--format=json1', '--severity=style', '--', ...paths];
  const ran = await runProcess(tool.command, args, { cwd: directory, timeoutMs: limit });
  const { stdout, failure, status } = ran;
  // ShellCheck exits with 1 for findings and with higher statuses for its own errors.
  if (failure !== null || status === null || status > 1) {
    return failure ?? `exited with status ${status}: ${ran.firstLine ?? 'no output'}`;
  }
  const comments = parseComments(stdout);
  if (comments === null) return `its result cannot be read: ${ran.firstLine ?? 'no output'}`;
  return comments.map((comment) => {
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
}

function parseComments(stdout: string): z.output<typeof outputSchema>['comments'] | null {
  // The npm wrapper may print lines of its own first.
  const start = stdout.indexOf('{"comments"');
  if (start < 0) return null;
  try {
    const read = outputSchema.safeParse(JSON.parse(stdout.slice(start)));
    return read.success ? read.data.comments : null;
  } catch {
    return null;
  }
}
