// Bash text -> the functions that it reaches, directly or through others, found by name.

/** A function with the comment above it. */
export interface BashFunction {
  readonly name: string;
  readonly text: string;
  /** The names that it may call. */
  readonly words: ReadonlySet<string>;
}

/** The functions of a file of bash, in its order. */
export function readFunctions(text: string): readonly BashFunction[] {
  const found = text.matchAll(/(?:^#.*\n)*^([a-z_]+)\(\) (?:\{.*\}$|[{(][\s\S]*?\n[})].*$)/gmu);
  return [...found].map(([code, name = '']) => ({ name, text: code, words: wordsOf(code) }));
}

/** Those of the functions that the text reaches, in their order. */
export function functionsIn(all: readonly BashFunction[], text: string): readonly BashFunction[] {
  const reached = new Set<BashFunction>();
  const follow = (words: ReadonlySet<string>) => {
    for (const each of all) {
      if (!words.has(each.name) || reached.has(each)) continue;
      reached.add(each);
      follow(each.words);
    }
  };
  follow(wordsOf(text));
  return all.filter((each) => reached.has(each));
}

/** The names of the functions that the text calls itself, with a space between them. */
export function callsIn(all: readonly BashFunction[], text: string): string {
  const words = wordsOf(text);
  return all.flatMap(({ name }) => (words.has(name) ? name : [])).join(' ');
}

/** The words of bash outside of comments and quoted text, in which a word is no call. */
function wordsOf(text: string): ReadonlySet<string> {
  const code = text
    .replace(/^\s*#.*$/gmu, '')
    .replace(/'[^']*'/gu, "''")
    .replace(/"[^"\n]*"/gu, (quoted) => (quoted.includes('$(') ? quoted : '""'));
  return new Set(code.match(/[a-z_]+/gu));
}
