// Mutation testing for the guards of the recovery scripts. See README.md.

import { createHash } from 'node:crypto';
import { existsSync, readFileSync, writeFileSync } from 'node:fs';
import { program } from 'commander';
import { isOutsideWorld, runOutside } from './outside.ts';
import { createWorkspace, listGuards, runMutants, runTests, type TestResult } from './workspace.ts';

const recordFile = '.cache/guards/record.json';

function readRecord(): readonly TestResult[] {
  return existsSync(recordFile) ? JSON.parse(readFileSync(recordFile, 'utf8')) : [];
}

function print(line: string): void {
  process.stdout.write(`${line}\n`);
}

/** The passing tests in which a guard stopped a script, fastest first. */
function findTests(guard: string, record: readonly TestResult[]): readonly TestResult[] {
  return record
    .filter(({ passed, triggered }) => passed && triggered.includes(guard))
    .sort((a, b) => a.milliseconds - b.milliseconds);
}

function recordTriggers(selection: readonly string[]): void {
  const guards = listGuards();
  createWorkspace();
  const partial = selection.length > 0;
  const paths = partial
    ? selection
    : ['test/scripts', 'test/hazards', 'test/databases', 'test/backups'];
  const inWorld = paths.filter((path) => !isOutsideWorld(path));
  const results = [
    ...(inWorld.length > 0 ? runTests(inWorld) : []),
    ...paths.filter(isOutsideWorld).flatMap((path) => runOutside(path)),
  ];
  const all = [...(partial ? readRecord() : []), ...results];
  const record = [...new Map(all.map((test) => [`${test.file} ${test.name}`, test])).values()];
  writeFileSync(recordFile, JSON.stringify(record));
  const failed = results.filter(({ passed }) => !passed);
  const untested = guards.filter((guard) => findTests(guard, record).length === 0);
  for (const { file, name } of failed) print(`failed    ${file}: ${name}`);
  for (const guard of untested) print(`untested  ${guard}`);
  print(`${guards.length - untested.length} of ${guards.length} guards are triggered by a test`);
  if (failed.length + untested.length > 0) process.exitCode = 1;
}

function drawGuards(seed: string, count: number): readonly string[] {
  const rank = (guard: string) => createHash('sha256').update(`${seed} ${guard}`).digest();
  return [...listGuards()].sort((a, b) => rank(a).compare(rank(b))).slice(0, count);
}

/** Whether each test passes with its guard disabled. Those of the fake world share one run. */
function runEach(mutants: readonly { test: TestResult; guard: string }[]): readonly boolean[] {
  const inWorld = mutants.filter(({ test }) => !isOutsideWorld(test.file));
  const passed = inWorld.length > 0 ? runMutants(inWorld) : [];
  return mutants.map(
    (mutant) =>
      passed[inWorld.indexOf(mutant)] ??
      runOutside(mutant.test.file, mutant.test.name, mutant.guard).every((test) => test.passed),
  );
}

function disableEach(guards: readonly string[]): void {
  const record = readRecord();
  if (record.length === 0) program.error('run "record" first');
  createWorkspace();
  const survivors = new Set(guards);
  for (let round = 0; ; round += 1) {
    const mutants = [...survivors].flatMap((guard) => {
      const test = findTests(guard, record)[round];
      return test ? [{ guard, test }] : [];
    });
    if (mutants.length === 0) break;
    // A failure counts only if the same test passes with every guard enabled. That run also builds the shared worlds.
    const tests = [...new Set(mutants.map(({ test }) => test))];
    const controls = runEach(tests.map((test) => ({ test, guard: '' })));
    const passed = runEach(mutants);
    for (const [index, { guard, test }] of mutants.entries()) {
      if (!controls[tests.indexOf(test)]) {
        print(`failed    ${test.file}: ${test.name}`);
      } else if (!passed[index]) {
        survivors.delete(guard);
        print(`caught    ${guard} by "${test.name}"`);
      }
    }
  }
  for (const guard of survivors) print(`SURVIVED  ${guard}`);
  print(`${guards.length - survivors.size} of ${guards.length} disabled guards were caught`);
  if (survivors.size > 0) process.exitCode = 1;
}

program
  .command('record [bats-arguments...]')
  .description('run the script tests, and record which guards each of them triggers')
  .allowUnknownOption()
  .action(recordTriggers);
program
  .command('draw <seed> [count]')
  .description('disable random guards, 30 by default, one at a time')
  .action((seed: string, count = '30') => disableEach(drawGuards(seed, Number(count))));
program
  .command('disable <guard...>')
  .description('disable the named guards, one at a time')
  .action(disableEach);
program.parse();
