// Makes the manual's sample incident from a played drill.

/** The questions, the main effects, and the results. */
const shown = [
  /^(?:host-\d[# ]|Beginning|Quorum is lost\. Power|Could they|What happens|Recover the|Done:|DATABASE|app {2}|NODE {2}|app:n\d {2}|The recovery is)/u,
  /^ {2}(?:host-2|app:n\d) {2}|is now the primary/u,
];

/** The table of nodes recurs, so the sample has only the last one, which follows the verdict. */
const isTableRow = (line: string) => /^(?:NODE|app:n\d) {2}/u.test(line);
const isVerdict = (line: string) => line.startsWith('DATABASE');

/** Returns the page with the run of remote.sh in its `console` block. */
export function insertSampleIncident(page: string, transcript: string): string {
  const lines = transcript
    .slice(transcript.indexOf('host-1# bash remote.sh'))
    .split('\n')
    .filter((line) => shown.some((pattern) => pattern.test(line)))
    .filter((line, index, all) => !isTableRow(line) || index > all.findLastIndex(isVerdict));
  const block = /(?<=```console\n).*?(?=\n```)/su;
  if (!block.test(page)) throw new Error('the page has no console block for the sample incident');
  return page.replace(block, () => lines.join('\n'));
}
