// Identifies the exact compiler. A release number cannot, because many commits have the same one. A commit cannot
// either, because a bundle must have the same bytes however the compiler was installed.

import { hash } from 'node:crypto';
import { existsSync, globSync, readFileSync } from 'node:fs';
import { packageRoot } from './root.ts';

/** Returns a SHA-256 of the compiler's code, its templates and its list of dependencies. */
export function digestSource(): string {
  // The build saves the digest, because an installed package has no TypeScript sources.
  const saved = new URL('source-digest', import.meta.url);
  if (existsSync(saved)) return readFileSync(saved, 'utf8');
  const paths = globSync(['compiler/**/*.ts', 'templates/**/*.*', 'package.json'], {
    cwd: packageRoot,
    exclude: ['compiler/drill'],
  });
  const digests = paths.map((path) => hash('sha256', readFileSync(new URL(path, packageRoot))));
  return hash('sha256', digests.sort().join(''));
}
