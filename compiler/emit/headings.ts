// Writes and parses the headings above the functions of a generated script. There are three levels:
// - the chapter, such as Core
// - the module, which is a folder of templates/functions/
// - the source file
// A module or file can appear in several chapters. Its introduction is printed only the first time.

import { type BashFunction, parseFunctions } from '../bash/functions.ts';
import { compareText } from '../text/characters.ts';

/**
 * The two headings above a function in a generated script, with their introductions. `module` names the function's
 * library folder, and `file` its source file. Both are empty in scripts of earlier releases.
 */
export interface Headings {
  readonly module: string;
  readonly file: string;
}

export interface Chapter<Item> {
  readonly title: string;
  readonly summary: string;
  readonly functions: readonly Item[];
}

const heading = /^# (?:#### .* #+|==== \d+\. .* =+|== [\w/-]+\.(?:sh|jq|sql))\n(?:#.*\n)*(?=\n)/gmu;

/** Formats the heading of a module (a folder of templates/functions/) as a bash comment. */
export function formatModuleHeading(number: number, title: string, introduction: string): string {
  const comment = introduction.replace(/^(?=.)/gmu, ' ').replace(/^/gmu, '#');
  return `${`# ==== ${number}. ${title} `.padEnd(120, '=')}\n${comment}\n`;
}

/**
 * Puts a heading with the file's path above the file's code. A comment at the top of the file joins that heading if an
 * empty line follows the comment. Otherwise the comment belongs to the first function.
 */
export function addFileHeading(path: string, bash: string): string {
  return `# == ${path}\n${/^(?:#.*\n)+\n/u.test(bash) ? '' : '\n'}${bash}`;
}

/** Parses the heading of a module (a folder of templates/functions/) in a generated script. */
export function readModuleHeading(text: string) {
  const [, number = '0', title = ''] = /^# ==== (\d+)\. (.*) =+$/mu.exec(text) ?? [];
  // Keep only the heading's introduction. Drop its "Sets:" and "State in" lists, because they differ between scripts.
  const [introduction = ''] = text
    .replace(/^.*\n/u, '')
    .replace(/^# ?/gmu, '')
    .split(/\n\n(?=Sets:|State in )/u);
  return { number: Number(number), title, name: title.toLowerCase(), introduction };
}

export function readFileHeading(text: string): string {
  return /^# == (.*)/u.exec(text)?.[1] ?? '';
}

/** Formats the table of contents in a script's header, with one line for each chapter of functions. */
export function formatTableOfContents(chapters: readonly Chapter<unknown>[]): string {
  return chapters
    .map(({ title, summary }) => `#   ${`#### ${title}`.padEnd(18)}${summary}`)
    .join('\n');
}

/** Parses the functions of a script, each with the headings that name its library folder and source file. */
export function parseFunctionsWithHeadings(
  source: string,
): readonly (Headings & { readonly definition: BashFunction })[] {
  const found = [...source.matchAll(heading)].map(({ 0: text, index }) => ({
    text: text.trimEnd(),
    index,
  }));
  const firstHeadings = new Map<string, string>();
  const getFullHeading = (text: string, owner = '') => {
    const key = owner + getTitle(text);
    if (!firstHeadings.has(key)) firstHeadings.set(key, text);
    return firstHeadings.get(key) ?? text;
  };
  return parseFunctions(source).map((definition) => {
    const findHeadingAbove = (marker: string) =>
      found.findLast(
        ({ text, index }) => index < definition.outline.start && text.startsWith(marker),
      )?.text ?? '';
    const module = getFullHeading(findHeadingAbove('# ==== '));
    return {
      definition,
      module,
      file: getFullHeading(findHeadingAbove('# == '), getTitle(module)),
    };
  });
}

const getTitle = (text: string) => text.replace(/\n.*/su, '');

/** Joins the functions into one text, and inserts a heading wherever the chapter, module or file changes. */
export function joinUnderHeadings(
  chapters: readonly Chapter<Headings & { readonly text: string }>[],
): string {
  const introduced = new Set<string>();
  const shortenIfRepeated = (text: string, owner = '') => {
    if (introduced.has(owner + text)) return getTitle(text);
    introduced.add(owner + text);
    return text;
  };
  return chapters
    .flatMap(({ title, functions }) => [
      `# #### ${title} `.padEnd(120, '#'),
      ...functions.flatMap(({ module, file, text }, index) => {
        const previous = functions[index - 1];
        if (module !== previous?.module)
          return [shortenIfRepeated(module), shortenIfRepeated(file, module), text];
        return file === previous.file ? [text] : [shortenIfRepeated(file, module), text];
      }),
    ])
    .filter((part) => part !== '')
    .join('\n\n');
}

export function removeHeadings(text: string): string {
  return text.replace(heading, '');
}

/** Sorts bash files before jq and SQL files, because a reader starts with the bash code that calls them. */
export function compareFilesBashFirst(a: string, b: string): number {
  return Number(b.endsWith('.sh')) - Number(a.endsWith('.sh')) || compareText(a, b);
}
