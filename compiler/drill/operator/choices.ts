// Parses the output of recover.sh when it asks which of a database node's diverged instances should be the primary.

/** Returns the instances on offer for a node such as `app:n1`. The instance with the most unique commits is first. */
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
