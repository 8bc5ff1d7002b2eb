// Compares a bundle with the committed copy of its bundle.lock.

import { digestFilesExceptLock, lockName } from '../bundle/manifest.ts';
import { createDiagnostic, type Diagnostic } from '../diagnostics/diagnostic.ts';
import { sha256 } from '../io/sha256.ts';
import type { CheckedBundle } from './integrity.ts';

export interface Lock {
  readonly file: string;
  readonly text: string;
}

/**
 * Compares a bundle's bundle.lock with the copy in version control. bundle.lock ends with a digest of all other files,
 * so a match proves that the whole bundle is unchanged.
 */
export function compareWithLock(
  target: string,
  { sums, isEarlier }: CheckedBundle,
  { file, text }: Lock,
): readonly Diagnostic[] {
  const refuse = (what: string, why: string, remedy: string) => [
    createDiagnostic('BUN046', target, { what, why, remedy }),
  ];
  if (!/^files sha256:/mu.test(text)) {
    return refuse(
      `${file} is not a ${lockName}`,
      'The file lacks the checksum on the last line of every bundle.lock.',
      `Give --lock the copy of ${lockName} that you have committed.`,
    );
  }
  if (isEarlier) {
    return refuse(
      `${target} has no ${lockName}`,
      'It was compiled by a release before 0.8.0.',
      'Compile it again, or verify it with --digest.',
    );
  }
  if (sums.get(lockName) !== sha256(text)) {
    return refuse(
      `${target} is not the bundle that ${file} describes`,
      'The inventory, the tools or the release of plan have changed since that file was committed.',
      `Run diff on that file and the ${lockName} in the bundle. If the change is intended, commit the new ${lockName}.`,
    );
  }
  const entries = [...sums].map(([path, sum]) => ({ path, sha256: sum }));
  if (text.endsWith(`${digestFilesExceptLock(entries)}\n`)) return [];
  return refuse(
    `${target} has been edited since its ${lockName} was written`,
    'Its checksums are not those that were compiled and reviewed.',
    'Do not use it. Compile it again.',
  );
}
