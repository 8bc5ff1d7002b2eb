// Judges the arguments of awk, sed and curl, which can write files or change the cluster in too many ways for one pattern.

import { scratch, unknown, type Words } from './values.ts';

/** Whether awk is given a program that is known, and that neither runs a command nor redirects its output. */
export function isHarmlessAwk(words: Words): boolean {
  const isOption = (word = '') => /^-[Fv]$/u.test(word);
  const program = words.find((word, index) => !isOption(word) && !isOption(words[index - 1]));
  return !/^[-?]|system *\(|print[^;}\n]*[>|]|\| *getline|@load/u.test(program ?? unknown);
}

/** Matches the text of a sed command up to and including the next delimiter. */
const delimited = (mark: string) => String.raw`(?:\\.|\[[^\]]*\]|[^\\${mark}])*?[${mark}]`;
const address = String.raw`(?:[\d?]+|\$|/${delimited('/')})`;
const substitution = [...'/,|#'].map((mark) => `s[${mark}](?:${delimited(mark)}){2}[gp]*`);
/** The commands that print, delete or substitute. Not among them are w, which writes a file, and e, which runs one. */
const sedCommand = new RegExp(
  String.raw`(?:${address}(?:,${address})?!? ?)?(?:[dpq{]|[:t] ?\w+|${substitution.join('|')})`,
  'gu',
);

export function isHarmlessSed(words: Words): boolean {
  if (words[0] === '--sandbox') return words.length === 3 && words[1] === '-E';
  const options = words.slice(
    0,
    words.findIndex((word) => !/^-[En]+$/u.test(word)),
  );
  const rest = words.slice(options.length);
  const isProgram = (_: string, index: number) =>
    rest[0] === '-e' ? rest[index - 1] === '-e' : index === 0;
  const others = rest.filter((word, index) => !isProgram(word, index));
  return (
    others.every((word) => /^(?:[^-]|-e$|--$)/u.test(word)) &&
    rest.filter(isProgram).every((program) => /^[\s;}]*$/u.test(program.replace(sedCommand, '')))
  );
}

const harmlessCurlOptions =
  /^(?:-[fqsS]+|-[Hw]|--(?:cacert|cert|connect-timeout|globoff|http1\.1|include|key|max-time|noproxy|resolve|unix-socket))$/u;

/** These endpoints of etcd only read, although their requests have a body. */
const readingEndpoints = /\/v3\/(?:cluster\/member\/list|maintenance\/status)$/u;

export function isHarmlessCurl(words: Words): boolean {
  const isReading =
    words.join(' ').includes('-X GET ') || readingEndpoints.test(words.at(-1) ?? '');
  return words.every((word, index) => {
    const value = words[index + 1] ?? '';
    if (word === '-') return true; // standard output
    if (word === '-D') return value === '-';
    if (word === '-X') return value === 'GET';
    if (word === '-o')
      return value === '/dev/null' || (value.startsWith(scratch) && !value.includes('..'));
    if (/^--data(?:-binary)?$/u.test(word)) return isReading;
    return !word.startsWith('-') || harmlessCurlOptions.test(word);
  });
}
