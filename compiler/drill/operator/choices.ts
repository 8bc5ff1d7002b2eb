// Reads the screen on which the operator chooses between the diverged instances of a node.

/** Returns the choices for a node such as `app:n1`, those with the most commits of their own first. */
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
