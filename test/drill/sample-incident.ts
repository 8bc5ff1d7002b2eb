// Makes the manual's sample incident from a played drill.

/** The commands, the questions, the consequences and the results. */
const shown = [
  /^(?:host-\d(?:[# ]|$)|\(The operator|What happens|Cannot be undone|Done:|Next:|DATABASE|app {2}|The recovery is)/u,
  /^Could they|To confirm, type|Type yes|^ {2}(?:host-\d|app:n\d|Swarm|databases) {2}|is now the primary/u,
];

export function renderSampleIncident(transcript: string): string {
  const lines = transcript
    .slice(transcript.indexOf('host-1# bash recover.sh'))
    .split('\n')
    .filter((line) => shown.some((pattern) => pattern.test(line)));
  const text = lines.join('\n').replace(/^Next: .*$/gmu, '$&\n');
  return `# A sample incident

host-2 and host-3 have lost power. Node n1 of database app, or app:n1, had its primary on host-2, and has a replica on host-1.
This is the transcript of \`plan drill --play\` for three servers, without its progress lines, explanations and etcd's figures.

\`\`\`console
${text}
\`\`\`
`;
}
