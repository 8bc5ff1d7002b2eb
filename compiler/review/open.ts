// Opens a bundle directory for `plan review` and `plan diff`.

import { join } from 'node:path';
import { manifestName } from '../bundle/manifest.ts';
import { isFile } from '../bundle/tree.ts';
import { createDiagnosticFactory, type Diagnostic } from '../diagnostics/diagnostic.ts';
import { fail, type Result } from '../diagnostics/result.ts';
import { isRecoveryScript } from '../emit/parts.ts';
import { readBundleText } from '../io/read.ts';
import {
  type CheckedBundle,
  checkBundleIntegrity,
  describeBundleProblem,
} from '../pack/integrity.ts';
import { type BundleScan, scanDirectory } from '../pack/scan.ts';

/**
 * A bundle whose checksums have been checked. Its files are read on demand, because together they may not fit in
 * memory.
 */
export interface OpenBundle extends CheckedBundle {
  readonly directory: string;
  readonly scan: BundleScan;
}

export function openBundle(directory: string): Result<{ bundle: OpenBundle }> {
  if (!isFile(join(directory, manifestName))) {
    return fail(problem('REV001', directory, `there is no ${manifestName} in ${directory}`));
  }
  const scan = scanDirectory(directory);
  const checked = checkBundleIntegrity(directory, scan);
  if (checked.ok) return { ok: true, bundle: { ...checked.bundle, directory, scan } };
  return fail(
    ...checked.diagnostics.map((found) =>
      found.code === 'BUN030' ? problem('REV001', directory, found.what) : found,
    ),
  );
}

/** Returns the text of a bundle's file, or null if the file is missing or unreadable. */
export function readBundleFile({ directory, scan }: OpenBundle, path: string): string | null {
  const read = scan.files.has(path) ? readBundleText(join(directory, path)) : null;
  return read?.ok ? read.text : null;
}

/**
 * Returns the text of a recovery script, such as 1-prepare.sh. A recovery script is one that ends with the shared
 * runtime. Returns null if the file is unreadable, or is of another kind, such as triage.sh.
 */
export function readRecoveryScript(bundle: OpenBundle, path: string): string | null {
  const text = path.endsWith('.sh') ? readBundleFile(bundle, path) : null;
  return text !== null && isRecoveryScript(text) ? text : null;
}

/**
 * Reports a bundle's changed, missing and extra files as `plan verify` does, but with the error codes of `plan review`.
 * Wrong file modes are ignored, because `plan review` and `plan diff` only read the files.
 */
export function describeFindings({ findings }: OpenBundle): readonly Diagnostic[] {
  return findings.flatMap((finding) => {
    const { kind, path, what } = finding;
    if (kind === 'mode') return [];
    if (kind === 'copy') return describeBundleProblem(finding, path);
    return problem(kind === 'extra' ? 'REV003' : 'REV002', path, what);
  });
}

const problem = createDiagnosticFactory({
  REV001: [
    'SHA256SUMS defines which files belong to the bundle.',
    'Specify a directory from "plan compile", or unpack an archive from "plan pack" first.',
  ],
  REV002: [
    'The file is not the one that was compiled and reviewed.',
    'Do not use it. Copy the reviewed bundle again.',
  ],
  REV003: [
    'The file was not reviewed with the bundle, and could be run by mistake.',
    'Remove it from the bundle.',
  ],
});
