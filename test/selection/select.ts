// Chooses the tests for the kinds of script, and the files, that have changed.

import { readFileSync } from 'node:fs';
import { basename } from 'node:path';
import { glob } from 'zx';

/** The parts of CI that are the main test of these kinds. */
const kindsOfPart = {
  etcd: ['prepare', 'restore', 'rewrite', 'rollback'],
  backups: ['backup', 'rehearse'],
  triage: ['triage', 'watch'],
  alerts: ['watch'],
  timer: ['install-timer'],
};

/** Such as `remove` for `host-1/5-remove.sh`. */
export function getKind(path: string): string {
  return basename(path, '.sh').replace(/^\d-/u, '');
}

/** A test names the script that it runs, unless its harness does so. */
function listDatabaseTests(kind: string): readonly string[] {
  if (['remove', 're-add', 'verify'].includes(kind)) return ['test/databases/'];
  const files = glob.sync('test/databases/**/*.test.ts').sort();
  const role = kind === 'backup' ? 'snapshot' : kind;
  const naming = files.filter((file) => readFileSync(file, 'utf8').includes(`'${role}',`));
  return kind === 'repair'
    ? ['test/databases/rows/', 'test/databases/remove', 'test/databases/re-add', ...naming]
    : naming;
}

export function selectTests(kinds: readonly string[], files: readonly string[]) {
  const hasChanged = (pattern: RegExp) => files.some((file) => pattern.test(file));
  const hasNewWorld = hasChanged(
    /^(?:compiler\/drill\/world\/|test\/(?:scripts|tools)\/.*\.bash$)/u,
  );
  // A bats file names a script by a variable of case.bash, by its path, or by a helper such as `recovered host-1`.
  const mentions = kinds.map(
    (kind) => new RegExp(`\\$\\{${kind}\\}|\\b${kind}(?:\\.sh|(?:ed)? host-)`, 'u'),
  );
  const isAffected = (file: string) =>
    hasNewWorld ||
    files.includes(file) ||
    mentions.some((each) => each.test(readFileSync(file, 'utf8')));
  const needsDrill = kinds.length > 0 || hasChanged(/^compiler\/drill\//u);
  return {
    unit: [
      ...new Set([
        ...(needsDrill ? ['test/conventions/', 'test/drill/recovery'] : []),
        ...(hasChanged(/^templates\/|^README/u) ? ['test/manual', 'test/compiler/emit/'] : []),
        ...kinds.flatMap(listDatabaseTests),
      ]),
    ],
    bats: glob.sync('test/{scripts,hazards,monitoring}/*.bats').filter(isAffected).sort(),
    parts: Object.entries(kindsOfPart)
      .filter(
        ([part, own]) =>
          own.some((kind) => kinds.includes(kind)) ||
          hasChanged(new RegExp(`^test/(?:host/|(?:monitoring/)?${part})`, 'u')),
      )
      .map(([part]) => part),
  };
}
