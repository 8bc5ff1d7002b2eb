/** Quotes a word for a POSIX shell, unless it needs no quoting. */
export function quoteShellWord(word: string): string {
  return /^[\w./-]+$/u.test(word) ? word : `'${word.replaceAll("'", "'\\''")}'`;
}
