// check.ts DIRECTORY           fails on a change that the fake world has recorded there, and that its script does not
//                              list, or lists only for an option that was not given
// check.ts --usual DIRECTORY   fails if the records there, of a usual recovery, contradict the conditions of the lists
// check.ts --unmatched         fails on a declared change that no test has matched; run it after all tests

import { readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { findChangesWithoutFlag, findWrongConditions } from './conditions.ts';
import { findUndeclaredChanges, findUnmatchedDeclarations } from './drift.ts';

/** Each script is in DIGEST.sh, and its calls for each set of options in DIGEST.FLAGS.calls. */
function readRecords(directory: string) {
  const read = (name: string) => readFileSync(join(directory, name), 'utf8');
  const names = readdirSync(directory);
  return names
    .filter((name) => name.endsWith('.sh'))
    .map((scriptName) => {
      const runs = names
        .filter(
          (name) => name.startsWith(scriptName.slice(0, -'sh'.length)) && name.endsWith('.calls'),
        )
        .map((name) => ({
          flags: name.split('.').slice(1, -1),
          calls: [...new Set(read(name).split('\0\x1e\0').slice(0, -1))].map((record) =>
            record.split('\0'),
          ),
        }));
      return { script: read(scriptName), runs, calls: runs.flatMap(({ calls }) => calls) };
    });
}

function checkRecords(directory: string): readonly string[] {
  return readRecords(directory).flatMap(({ script, runs, calls }) => [
    ...findUndeclaredChanges(script, calls),
    // A test that calls a single function has no command line.
    ...runs
      .filter(({ flags }) => flags.includes('--apply'))
      .flatMap((run) => findChangesWithoutFlag(script, run.calls, run.flags)),
  ]);
}

function checkUsualRecovery(directory: string): readonly string[] {
  const records = readRecords(directory);
  if (records.length === 0) return ['no change was recorded'];
  return records.flatMap(({ script, calls }) => findWrongConditions(script, calls));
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

const [argument = '', directory = ''] = process.argv.slice(2);
if (argument === '--unmatched') {
  report(
    await checkDeclarations(),
    'No test makes these changes. Add one, or correct the comment:',
  );
} else if (argument === '--usual') {
  report(
    checkUsualRecovery(directory),
    'Correct the When and Rarely comments of these changes (see templates/README.md):',
  );
} else {
  report(
    checkRecords(argument),
    'Declare these changes above their commands, with variables for the values (see templates/README.md):',
  );
}
