// Renders REVIEW.html: REVIEW.md in one file with the code that it links to, without JavaScript.

import { createHash } from 'node:crypto';
import { memoize } from '../memoize.ts';
import { renderHtml } from '../render.ts';
import { escapeHtml } from '../runbook/inline.ts';
import { convertMarkdownToHtml } from '../runbook/markdown.ts';
import type { Templates } from '../templates.ts';
import { locateSections, type Section, type Sections } from './sections.ts';

/** A section of a script, which a link opens next to the text. */
interface Panel {
  readonly id: string;
  readonly path: string;
  readonly section: Section;
  /** The lines that links point at. */
  readonly targets: Set<number>;
}

/** `scripts` has the text of every script that the Markdown links to. */
export function emitReviewHtml(
  title: string,
  markdown: string,
  scripts: ReadonlyMap<string, string>,
  templates: Templates,
): string {
  const sectionsOf = new Map([...scripts].map(([path, text]) => [path, locateSections(text)]));
  const panels = new Map<Section, Panel>();

  /** Turns a link to a line, or to a whole section, into a link to its panel. */
  function linkToPanel(link: string, path: string, first: string, range?: string): string {
    const sections = sectionsOf.get(path);
    if (sections === undefined) return link;
    const line = Number(first);
    const section =
      sections.functions.findLast(({ firstLine }) => firstLine <= line) ?? sections.main;
    const panel = panels.get(section) ?? {
      id: `code-${panels.size + 1}`,
      path,
      section,
      targets: new Set(),
    };
    panels.set(section, panel);
    if (range !== undefined) return `<a href="#${panel.id}">`;
    panel.targets.add(line);
    return `<a href="#${panel.id}-${line}">`;
  }

  const { intro, rest, sections } = convertMarkdownToHtml(markdown);
  const body = rest.replace(/<a href="([\w./-]+\.sh)#L(\d+)(-L\d+)?">/gu, linkToPanel);
  const idByText = new Map(
    [...panels.values()].reverse().map(({ id, section }) => [section.text, id]),
  );
  const style = `${templates.runbookStyle}${templates.reviewStyle}`;
  return renderHtml(templates.reviewPage, {
    title,
    style,
    // Allows only this style sheet, so that injected markup could not run or load anything.
    policy: `default-src 'none'; style-src 'sha256-${createHash('sha256').update(style).digest('base64')}'; base-uri 'none'; form-action 'none'`,
    sections,
    intro: { html: intro },
    rest: { html: body },
    panels: [...panels.values()].map((panel) => {
      const { functions } = sectionsOf.get(panel.path) as Sections;
      const idByName = new Map(functions.map(({ name, text }) => [name, idByText.get(text)]));
      const { id, path, section } = panel;
      return { id, path, name: section.name, code: { html: formatCode(panel, idByName) } };
    }),
  });
}

/** Splits a line into escaped text and, at the odd positions, the words that may be calls. */
const splitCode = memoize((line) => {
  const parts = [''];
  // Quoted text and comments are matched only so that their words are skipped.
  for (const part of line.split(/((?<![\w$'"{-])[a-z]\w+(?![\w='"-])|'[^']*'|(?<!\S)#.*)/u)) {
    if (/^\w+$/u.test(part)) parts.push(part, '');
    else parts.push(`${parts.pop()}${escapeHtml(part)}`);
  }
  return parts;
});

/** Numbers the lines, marks those that are linked to, and links each call to its function. */
function formatCode(
  { id, section, targets }: Panel,
  idByName: ReadonlyMap<string, string | undefined>,
) {
  const linkCall = (word: string) => {
    const target = word === section.name ? undefined : idByName.get(word);
    return target === undefined ? word : `<a href="#${target}">${word}</a>`;
  };
  const formatLine = (text: string, index: number) => {
    const line = section.firstLine + index;
    const html = splitCode(text)
      .map((part, at) => (at % 2 === 0 ? part : linkCall(part)))
      .join('');
    const numbered = `<i>${line}</i>${html}`;
    return targets.has(line) ? `<mark id="${id}-${line}">${numbered}</mark>` : numbered;
  };
  return section.text.trimEnd().split('\n').map(formatLine).join('\n');
}
