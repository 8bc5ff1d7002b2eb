// Checks a real recovery against the lists of changes, where the fakes could differ from the real tools.

import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { readChangeList } from '../../compiler/emit/changes/list.ts';
import { type Argv, createMatcher, needsListing, spell } from './match.ts';

/**
 * Throws if the scripts have called Docker, etcd, systemd or the API in a way that none of them lists.
 *
 * @param scripts the paths of the scripts that ran, in the bundle `directory`.
 * @param starts the arguments of each program start, as JSON.
 */
export function verifyListedChanges(
  directory: string,
  scripts: readonly string[],
  starts: readonly string[],
): string {
  const listed = [...new Set(scripts)].flatMap(
    (path) => readChangeList(readFileSync(join(directory, path), 'utf8')) ?? [],
  );
  const match = createMatcher(listed);
  const calls = starts.flatMap((line) => readChangingCall(JSON.parse(line)));
  if (calls.length === 0) throw new Error('no change was recorded');
  const unlisted = calls.filter((argv) => match(argv).length === 0);
  if (unlisted.length > 0) {
    const commands = new Set(unlisted.map((argv) => spell(argv)[0].join(' ')));
    throw new Error(`changes that no script lists: ${[...commands].join('; ')}`);
  }
  const lines = new Set(calls.flatMap(match));
  return `${calls.length} changes to Docker, etcd and the API, matching ${lines.size} listed lines`;
}

/** Only the scripts start programs with `timeout -k 3 SECONDS`, and etcd with this first option. */
function readChangingCall(start: Argv): readonly Argv[] {
  if (start[0] === 'etcd' && start[1] === '--data-dir') return [start];
  if (start.slice(0, 3).join(' ') !== 'timeout -k 3') return [];
  const argv = start.slice(4);
  const [program = ''] = argv;
  if (!/^(curl|docker|etcdctl|etcdutl|systemctl)$/u.test(program)) return [];
  return needsListing(argv) ? [argv] : [];
}
