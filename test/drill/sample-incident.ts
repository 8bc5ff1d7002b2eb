// Makes the manual's sample incident from a played drill.

/** The commands, the questions, the effects and the results. */
const shown = [
  /^(?:host-\d(?:[# ]|$)|\(The operator|What happens|Cannot be undone|Done:|Next:|DATABASE|app {2}|NODE {2}|app:n\d {2}|The recovery is)/u,
  /^Could they|To confirm, type|Type yes|^ {2}(?:host-\d|app:n\d|Swarm|databases) {2}|is now the primary/u,
];

/** Returns the page with the runs on host-1 in its `console` block. */
export function insertSampleIncident(page: string, transcript: string): string {
  const runs = transcript
    .slice(transcript.indexOf('host-1# bash recover.sh'))
    .split('\n')
    .filter((line) => shown.some((pattern) => pattern.test(line)))
    .join('\n')
    .split(/(?<=^Next: .*)\n/mu)
    .filter((run) => run.startsWith('host-1#'));
  const block = /(?<=```console\n).*?(?=\n```)/su;
  if (!block.test(page)) throw new Error('the page has no console block for the sample incident');
  return page.replace(block, () => runs.join('\n\n'));
}
