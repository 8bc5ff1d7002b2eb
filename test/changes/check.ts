// check.ts DIRECTORY     fails on a change that the fake world has recorded there, and that its script does not list
// check.ts --unmatched   fails on a declared change that no test has matched; run it after all tests

import { readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { findUndeclaredChanges, findUnmatchedDeclarations } from './drift.ts';

function checkRecords(directory: string): readonly string[] {
  const read = (name: string) => readFileSync(join(directory, name), 'utf8');
  return readdirSync(directory)
    .filter((name) => name.endsWith('.calls'))
    .flatMap((name) => {
      const records = new Set(read(name).split('\0\x1e\0').slice(0, -1));
      const calls = [...records].map((record) => record.split('\0'));
      return findUndeclaredChanges(read(name.replace(/calls$/u, 'sh')), calls);
    });
}

async function checkDeclarations(): Promise<readonly string[]> {
  const { bundleOf, examples } = await import('../goldens.ts');
  const { loadTemplates } = await import('../../compiler/emit/templates.ts');
  const files = (await Promise.all(examples().map(bundleOf))).flat();
  const scripts = files.filter(({ path }) => path.endsWith('.sh')).map(({ text }) => text);
  // A function may be in no example, because it needs a setting that none of them has.
  return findUnmatchedDeclarations([...scripts, ...Object.values(loadTemplates().library)]);
}

function report(problems: readonly string[], advice: string): void {
  if (problems.length === 0) return;
  process.stdout.write(`${advice}\n${[...new Set(problems)].sort().join('\n')}\n`);
  process.exitCode = 1;
}

const [argument = ''] = process.argv.slice(2);
if (argument === '--unmatched') {
  report(
    await checkDeclarations(),
    'No test makes these changes. Add one, or correct the comment:',
  );
} else {
  report(
    checkRecords(argument),
    'Declare these changes above their commands, with variables for the values (see templates/README.md):',
  );
}
