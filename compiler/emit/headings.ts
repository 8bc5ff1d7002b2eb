// Writes and parses the comments that structure the functions of an emitted script. There are three levels of heading:
// the chapter (such as Steps or Checks), the module (a folder of templates/functions/), and the source file. A module
// or file can appear in several chapters, but its introduction is printed only under its first heading.

import { type BashFunction, parseFunctions } from '../bash/functions.ts';
import { compareText } from '../text/characters.ts';

/** The module and file headings above a function, with their introductions. Empty in scripts of earlier releases. */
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

export function formatModuleHeading(number: number, title: string, introduction: string): string {
  const comment = introduction.replace(/^(?=.)/gmu, ' ').replace(/^/gmu, '#');
  return `${`# ==== ${number}. ${title} `.padEnd(120, '=')}\n${comment}\n`;
}

/**
 * Prepends a file heading. A comment at the top of the file joins that heading if an empty line follows it. Otherwise
 * the comment belongs to the first function.
 */
export function addFileHeading(path: string, bash: string): string {
  return `# == ${path}\n${/^(?:#.*\n)+\n/u.test(bash) ? '' : '\n'}${bash}`;
}

export function readModuleHeading(text: string) {
  const [, number = '0', title = ''] = /^# ==== (\d+)\. (.*) =+$/mu.exec(text) ?? [];
  // Drops the generated lists of variables and state that follow the introduction, because they differ between scripts.
  const [introduction = ''] = text
    .replace(/^.*\n/u, '')
    .replace(/^# ?/gmu, '')
    .split(/\n\n(?=Sets:|State in )/u);
  return { number: Number(number), title, name: title.toLowerCase(), introduction };
}

export function readFileHeading(text: string): string {
  return /^# == (.*)/u.exec(text)?.[1] ?? '';
}

export function formatContents(chapters: readonly Chapter<unknown>[]): string {
  return chapters
    .map(({ title, summary }) => `#   ${`#### ${title}`.padEnd(18)}${summary}`)
    .join('\n');
}

export function parseHeadedFunctions(
  source: string,
): readonly (Headings & { readonly definition: BashFunction })[] {
  const found = [...source.matchAll(heading)].map(({ 0: text, index }) => ({
    text: text.trimEnd(),
    index,
  }));
  const firstHeadings = new Map<string, string>();
  const complete = (text: string, owner = '') => {
    const key = owner + getTitle(text);
    if (!firstHeadings.has(key)) firstHeadings.set(key, text);
    return firstHeadings.get(key) ?? text;
  };
  return parseFunctions(source).map((definition) => {
    const findAbove = (marker: string) =>
      found.findLast(
        ({ text, index }) => index < definition.outline.start && text.startsWith(marker),
      )?.text ?? '';
    const module = complete(findAbove('# ==== '));
    return { definition, module, file: complete(findAbove('# == '), getTitle(module)) };
  });
}

const getTitle = (text: string) => text.replace(/\n.*/su, '');

/** Joins the functions into one text, and inserts a heading wherever the chapter, module or file changes. */
export function joinUnderHeadings(
  chapters: readonly Chapter<Headings & { readonly text: string }>[],
): string {
  const introduced = new Set<string>();
  const introduce = (text: string, owner = '') => {
    if (introduced.has(owner + text)) return getTitle(text);
    introduced.add(owner + text);
    return text;
  };
  return chapters
    .flatMap(({ title, functions }) => [
      `# #### ${title} `.padEnd(120, '#'),
      ...functions.flatMap(({ module, file, text }, index) => {
        const previous = functions[index - 1];
        if (module !== previous?.module) return [introduce(module), introduce(file, module), text];
        return file === previous.file ? [text] : [introduce(file, module), text];
      }),
    ])
    .filter((part) => part !== '')
    .join('\n\n');
}

export function removeHeadings(text: string): string {
  return text.replace(heading, '');
}

/** Sorts bash files before jq and SQL files, because a reader starts with the bash that calls the other two. */
export function compareFiles(a: string, b: string): number {
  return Number(b.endsWith('.sh')) - Number(a.endsWith('.sh')) || compareText(a, b);
}
