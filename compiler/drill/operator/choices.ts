// Parses the choices that recover.sh offers when a database node's instances have diverged, and one of them must become
// the primary.

/**
 * Returns the instances that could become the primary of a node such as `app:n1`. They are sorted by how many commits
 * only that instance has, highest first.
 */
export function parsePrimaryCandidates(output: string, scope: string) {
  const screens = output.split(`${scope} stays read-only until you choose its primary`).slice(1);
  const [screen = ''] = screens.at(-1)?.split('that you do not keep') ?? [];
  const choices = screen.matchAll(
    /on (\S+): .*?(\d+) commits? of its own.*\n.*run on (\S+): bash recover\.sh (--promote \S+)/gu,
  );
  return [...choices]
    .map(([, instanceHost = '', count, host = '', options = '']) => ({
      instanceHost,
      commits: Number(count),
      host,
      options,
    }))
    .sort((a, b) => b.commits - a.commits);
}
