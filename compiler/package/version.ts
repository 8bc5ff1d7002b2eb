// The release of plan and the commit that it was built from.

import { existsSync, readFileSync } from 'node:fs';
import { packageRoot } from './root.ts';

/**
 * `git archive` replaces this text with the commit hash (see .gitattributes), so a source download knows its commit.
 */
const archived = '$Format:%H$';

/**
 * Returns the release number, such as `0.2.0`. Bundles record this number without the commit, so that every
 * installation of a release writes identical bundles.
 */
export function getRelease(): string {
  return JSON.parse(readFileSync(new URL('package.json', packageRoot), 'utf8')).version;
}

/**
 * Returns a version such as `0.2.0+1d3da6353e10`, with `-dirty` for uncommitted changes. The build
 * records the commit. If it is unknown, the version is just the release.
 */
export function getVersion(): string {
  const file = new URL('commit', import.meta.url);
  const built = existsSync(file) ? readFileSync(file, 'utf8').trim() : '';
  const commit = built || /^[0-9a-f]{12}/u.exec(archived)?.[0];
  return commit === undefined ? getRelease() : `${getRelease()}+${commit}`;
}
