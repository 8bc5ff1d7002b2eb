// Runs the command lines of fixtures/jobs/commands.txt with a release of plan, and prints its jobs.json.
// Usage: npm run -s record:jobs -- COMMAND...   where COMMAND starts that release, such as: node /tmp/old/dist/cli.js

import { spawnSync } from 'node:child_process';
import { cpSync, existsSync, mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';

export interface RecordedCommand {
  readonly line: string;
  readonly exit: number | null;
  /** For `plan init`: the keys at which it wrote a placeholder, such as `hosts.0.machineId`. */
  readonly questions?: readonly string[];
}

const inputs = fileURLToPath(new URL('../fixtures/jobs/', import.meta.url));

/** Returns a new directory with the files that the command lines read. The caller removes it. */
export function prepareJobs(): string {
  const directory = mkdtempSync(join(tmpdir(), 'plan-jobs-'));
  cpSync(inputs, directory, { recursive: true });
  return directory;
}

export const commandLines = readFileSync(join(inputs, 'commands.txt'), 'utf8').trim().split('\n');

/** The inventory that a command line writes from a cluster, if it does. */
export function findDraft(line: string): string | undefined {
  return /^init --from.* --out (\S+)$/u.exec(line)?.[1];
}

function listQuestions(value: unknown, path: readonly string[] = []): readonly string[] {
  if (typeof value === 'string') return value.startsWith('??') ? [path.join('.')] : [];
  return Object.entries(value ?? {}).flatMap(([key, inner]) =>
    listQuestions(inner, [...path, key]),
  );
}

function record([program = '', ...options]: readonly string[]): readonly RecordedCommand[] {
  const cwd = prepareJobs();
  const recorded = commandLines.map((line) => {
    const exit = spawnSync(program, [...options, ...line.split(' ')], {
      cwd,
      stdio: 'ignore',
    }).status;
    const draft = findDraft(line);
    if (draft === undefined || !existsSync(join(cwd, draft))) return { line, exit };
    return {
      line,
      exit,
      questions: listQuestions(JSON.parse(readFileSync(join(cwd, draft), 'utf8'))),
    };
  });
  rmSync(cwd, { recursive: true });
  return recorded;
}

if (process.argv[1] === fileURLToPath(import.meta.url)) {
  const lines = record(process.argv.slice(2)).map((each) => `  ${JSON.stringify(each)}`);
  process.stdout.write(`[\n${lines.join(',\n')}\n]\n`);
}
