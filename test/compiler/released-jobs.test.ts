// @module-tag slow
// Unattended jobs that were written for an earlier release. fixtures/releases/COMMIT/jobs.json records what that
// release did with the command lines in fixtures/jobs; see test/tools/record-jobs.ts.

import { readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { CommanderError } from 'commander';
import { applyEdits, modify } from 'jsonc-parser';
import { afterAll, beforeAll, describe, expect, test, vi } from 'vitest';
import { createProgram } from '../../compiler/cli/program.ts';
import { codes } from '../../compiler/diagnostics/codes.ts';
import {
  commandLines,
  findDraft,
  prepareJobs,
  type RecordedCommand,
} from '../tools/record-jobs.ts';

const fixtures = new URL('../fixtures/releases/', import.meta.url);
const recorded = readdirSync(fixtures).flatMap((commit) => {
  const text = readFileSync(new URL(`${commit}/jobs.json`, fixtures), 'utf8');
  return (JSON.parse(text) as readonly RecordedCommand[]).map((each, index) => ({
    commit,
    index,
    ...each,
  }));
});

const [home, place] = [process.cwd(), prepareJobs()];
beforeAll(() => process.chdir(place));
afterAll(() => {
  process.chdir(home);
  rmSync(place, { recursive: true });
});

/** Runs a command line in this process, which is several times faster than starting plan. */
async function run(line: string) {
  const [stdout, stderr] = [process.stdout, process.stderr].map((stream) =>
    vi.spyOn(stream, 'write').mockReturnValue(true),
  );
  try {
    await createProgram().parseAsync(line.split(' '), { from: 'user' });
    return { exit: process.exitCode ?? 0, said: stderr?.mock.calls.map(([text]) => text).join('') };
  } catch (error) {
    if (error instanceof CommanderError) return { exit: 2, said: error.message };
    throw error;
  } finally {
    stdout?.mockRestore();
    stderr?.mockRestore();
    process.exitCode = undefined;
  }
}

/**
 * Inputs that one release accepted by mistake, and another refused for safety:
 * - an open question about the key would send the cluster's CA key off the host unencrypted;
 * - the sources of two clusters would give an inventory that describes neither.
 */
const unsafeInputs = ['open-key.json', 'other-stack.yaml'];
const isUnsafe = (line: string) => line.split(' ').some((word) => unsafeInputs.includes(word));

// In this order, because later lines read what earlier ones wrote. What any release accepted has to be accepted,
// unless it is unsafe. What all of them refused has to be refused, with the same status.
// Add new lines at the end, and record them for at least one release.
test.each([...commandLines.entries()])('%i: plan %s', async (index, line) => {
  const statuses = recorded.flatMap((each) =>
    each.index === index && each.line === line ? (each.exit ?? []) : [],
  );
  const { exit, said } = await run(line);
  expect(exit, said).toBe(isUnsafe(line) ? Math.max(...statuses) : Math.min(...statuses));
  if (isUnsafe(line)) expect(exit, 'no release has refused this').not.toBe(0);
});

describe('a job that answers only the questions of its own release gets a valid inventory', () => {
  const answers: Readonly<Record<string, unknown>> = {
    stack: 'control-plane',
    scheme: 'http',
    api: 3000,
    etcdClient: 2379,
    etcdPeer: 2380,
  };
  // 53a20cd wrote the default ports as facts, although a list of hosts does not show them. Asking corrected that.
  const guessedPorts = ({ commit, line }: (typeof recorded)[number]) =>
    commit === '53a20cd' && !line.includes('--from-stack');
  const jobs = recorded.filter(
    (each) => each.questions !== undefined && !guessedPorts(each) && !isUnsafe(each.line),
  );

  test.each(jobs)('$commit: $line', async ({ commit, line, questions = [] }) => {
    const file = `${commit}-${findDraft(line)}`;
    await run(line.replace(/\S+$/u, file));
    let text = readFileSync(file, 'utf8');
    for (const question of questions) {
      const path = question.split('.').map((key) => (/^\d+$/u.test(key) ? Number(key) : key));
      const answer = path.includes('addresses')
        ? `10.0.0.${Number(path[1]) + 1}`
        : (answers[path.at(-1) ?? ''] ?? null);
      text = applyEdits(text, modify(text, path, answer, {}));
    }
    writeFileSync(file, text);
    const { exit, said } = await run(`validate ${file} --strict`);
    expect(exit, said).toBe(0);
  });
});

// Never add to this list: a job that passes --strict today would fail. New advice is a note.
test('--strict fails on the same codes as in 2a02352', () => {
  const warnings = Object.entries(codes).filter(([, { severity }]) => severity === 'warning');
  expect(warnings.map(([code]) => code).sort()).toEqual([
    ...['CHK010', 'EVD003', 'INV023', 'INV028', 'INV034', 'INV043', 'RCD002', 'TOOL008'],
  ]);
});
