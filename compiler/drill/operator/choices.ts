// Parses the output in which the operator is asked to choose between the diverged instances of a database node.

/** Returns the instances of a node such as `app:n1`, starting with the one that has the most commits of its own. */
export function readChoices(output: string, scope: string) {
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
