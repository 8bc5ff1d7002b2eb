// The release of plan and the commit that it was built from.

import { existsSync, readFileSync } from 'node:fs';
import { packageRoot } from './root.ts';

/** `git archive` puts the commit here (.gitattributes), as does a download of the sources. */
const archived = '$Format:%H$';

/**
 * Returns a version such as `0.1.0+1d3da6353e10`, with `-dirty` for uncommitted changes. The build
 * records the commit. If it is unknown, the version is just `0.1.0`.
 */
export function getVersion(): string {
  const { version: release } = JSON.parse(
    readFileSync(new URL('package.json', packageRoot), 'utf8'),
  );
  const file = new URL('commit', import.meta.url);
  const built = existsSync(file) ? readFileSync(file, 'utf8').trim() : '';
  const commit = built || /^[0-9a-f]{12}/u.exec(archived)?.[0];
  return commit === undefined ? release : `${release}+${commit}`;
}
