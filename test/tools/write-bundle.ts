// Writes a bundle's files to a directory, as `plan compile --no-lint` does.

import { deliverBundle } from '../../compiler/bundle/deliver.ts';
import type { Contents } from '../../compiler/bundle/manifest.ts';

/** Writes a bundle. Throws if it cannot be written. */
export async function writeBundle(directory: string, files: Contents): Promise<void> {
  const { diagnostics, result: delivered } = await deliverBundle(
    files,
    { directory, compareOnly: false, diff: false },
    { enabled: false, shellcheck: null, required: false, progress: () => {} },
  );
  if (delivered === null) throw new Error(diagnostics.map(({ what }) => what).join('; '));
}
