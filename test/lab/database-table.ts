// Reads the table of databases that phase 8 prints.

/** The lines of the table in a script's output, without their times. Empty if there is none. */
export function findTable(output: string): readonly string[] {
  const lines = output.split('\n').map((line) => line.replace(/^\d\d:\d\d:\d\d {2}/u, ''));
  const start = lines.findLastIndex((line) => /^\s*DATABASE {2}/u.test(line));
  if (start === -1) return [];
  // Every line of the table pads its columns, and no other message does.
  const end = lines.findIndex((line, index) => index > start && !/ {2}\S/u.test(line));
  return lines.slice(start, end === -1 ? undefined : end);
}
