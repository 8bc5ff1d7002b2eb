// A template in Markdown -> the same template in HTML: each sentence is written once. Only our own
// templates come through here. Values enter later, and are escaped then.
//
// It reads what our templates use: headings, paragraphs, lists, boxes to tick, tables, quotes, code blocks,
// blanks to fill in, and Handlebars blocks on lines of their own. Anything else is an error.

import { escapeHtml } from './inline.ts';

/** A section of a document below `##`, by the name of its heading. */
interface Section {
  readonly id: string;
  readonly title: string;
}

/** A document as a template in HTML. */
export interface HtmlTemplate {
  /** What is before the first section. */
  readonly intro: string;
  readonly rest: string;
  readonly sections: readonly Section[];
}

/** Makes the template in HTML. */
export function convertTemplateToHtml(markdown: string): HtmlTemplate {
  const at = markdown.indexOf('\n## ') + 1;
  const titles = [...markdown.matchAll(/^## (.*)$/gmu)].map(([, title = '']) => title);
  return {
    intro: htmlOf(linesOf(markdown.slice(0, at))),
    rest: htmlOf(linesOf(markdown.slice(at))),
    sections: titles.map((title) => ({ id: idOf(title), title })),
  };
}

function idOf(title: string): string {
  return title.toLowerCase().replace(/[^a-z0-9]+/gu, '-');
}

type Kind =
  | 'blank'
  | 'block'
  | 'heading'
  | 'text'
  | 'item'
  | 'box'
  | 'quote'
  | 'code'
  | 'head'
  | 'row';

interface Line {
  readonly kind: Kind;
  readonly text: string;
}

/** What a line of Markdown is, by how it begins. */
const beginnings: readonly (readonly [RegExp, Kind])[] = [
  [/^$/u, 'blank'],
  [/^(?=\{\{(?:[#/][^}]*|else)\}\}$)/u, 'block'],
  [/^(?=#{1,3} )/u, 'heading'],
  [/^\| (?=.* \|$)/u, 'row'],
  [/^> /u, 'quote'],
  [/^- \[ \] /u, 'box'],
  [/^- /u, 'item'],
  [/^(?![#\s|])/u, 'text'],
];

/** Lines of Markdown, each with its continuation lines, and a code block as one. */
function linesOf(markdown: string): readonly Line[] {
  const read: Line[] = [];
  const lines = markdown.split('\n');
  for (let at = 0; at < lines.length; at += 1) {
    const line = lines[at] ?? '';
    const before = read.at(-1);
    if (line === '```') {
      const end = lines.indexOf('```', at + 1);
      if (end < 0) throw new Error('a code block without an end');
      read.push({ kind: 'code', text: lines.slice(at + 1, end).join('\n') });
      at = end;
      continue;
    }
    if (/^\|[-|]+\|$/u.test(line) && before?.kind === 'row') {
      read.splice(-1, 1, { ...before, kind: 'head' });
      continue;
    }
    const [beginning, kind] = beginnings.find(([start]) => start.test(line)) ?? [];
    if (kind === undefined || beginning === undefined) {
      throw new Error(`not the Markdown of our templates: ${line}`);
    }
    const text = line.replace(beginning, '');
    // A paragraph is one text, however many lines it has.
    if (kind === 'text' && before?.kind === 'text') {
      read.splice(-1, 1, { kind, text: `${before.text}\n${text}` });
    } else read.push({ kind, text });
  }
  return read;
}

/** The element around lines of a kind. */
const around: Partial<Readonly<Record<Kind, readonly [string, string]>>> = {
  item: ['<ul>\n', '</ul>\n'],
  box: ['<ul class="boxes">\n', '</ul>\n'],
  row: ['', '</tbody>\n</table>\n'],
};

function aroundOf({ kind }: Line): Kind | null {
  if (kind === 'head') return 'row';
  return kind in around ? kind : null;
}

function htmlOf(lines: readonly Line[]): string {
  // What is open, and what was open where each Handlebars block begins.
  let open: Kind | null = null;
  const blocks: (Kind | null)[] = [];
  let columns: readonly string[] = [];
  let html = '';
  const change = (to: Kind | null) => {
    if (to === open) return;
    html += (open && around[open]?.[1]) ?? '';
    html += (to && around[to]?.[0]) ?? '';
    open = to;
  };
  for (const [at, line] of lines.entries()) {
    if (line.kind === 'block') {
      // The element around items is also around the block that makes them.
      const first = lines.slice(at).find(({ kind }) => kind !== 'block');
      const begins = line.text.startsWith('{{#');
      change(begins ? (first === undefined ? null : aroundOf(first)) : (blocks.at(-1) ?? null));
      if (begins) blocks.push(open);
      if (line.text.startsWith('{{/')) blocks.pop();
      html += `${line.text}\n`;
      continue;
    }
    change(aroundOf(line));
    if (line.kind === 'head') columns = cellsOf(line.text);
    html += htmlOfLine(line, columns);
  }
  change(null);
  return html;
}

function cellsOf(row: string): readonly string[] {
  return row.replace(/ \|$/u, '').split(' | ');
}

/** A line without the element around it. */
function htmlOfLine({ kind, text }: Line, columns: readonly string[]): string {
  switch (kind) {
    case 'text':
      return `<p>${inlineHtml(text)}</p>\n`;
    case 'quote':
      return `<blockquote dir="auto">${inlineHtml(text)}</blockquote>\n`;
    case 'heading': {
      const [, signs = '', title = ''] = /^(#+) (.*)$/u.exec(text) ?? [];
      const id = signs.length === 2 ? ` id="${idOf(title)}"` : '';
      return `<h${signs.length}${id}>${inlineHtml(title)}</h${signs.length}>\n`;
    }
    case 'item':
      return `<li>${inlineHtml(text)}</li>\n`;
    case 'box':
      return `<li><label><input type="checkbox"> <span>${inlineHtml(text)}</span></label></li>\n`;
    case 'code':
      return `<pre><code>${keepingHoles(text)}</code></pre>\n`;
    case 'head': {
      const cells = columns.map((cell) => `<th scope="col">${inlineHtml(cell)}</th>`);
      return `<table>\n<thead><tr>${cells.join('')}</tr></thead>\n<tbody>\n`;
    }
    case 'row': {
      const [first = '', ...others] = cellsOf(text).map(inlineHtml);
      // On a narrow screen each cell has a line of its own, after the title of its column.
      const cells = others.map((cell, at) => `<td data-title="${columns[at + 1]}">${cell}</td>`);
      return `<tr><th scope="row">${first}</th>${cells.join('')}</tr>\n`;
    }
    default:
      return '';
  }
}

/** Literals, strong text, and blanks to fill in, each after its label. */
function inlineHtml(text: string): string {
  return text.replace(
    /\{\{[^}]*\}\}|([A-Z][\w ,-]*): `(_+)`|`([^`]+)`|\*\*([^*]+)\*\*|[&<>]/gu,
    (found, label?: string, blank?: string, code?: string, strong?: string) => {
      if (blank !== undefined) {
        return `<label>${label}: <input type="text" size="${blank.length}" autocomplete="off"></label>`;
      }
      if (code !== undefined) return `<code>${keepingHoles(code)}</code>`;
      if (strong !== undefined) return `<strong>${keepingHoles(strong)}</strong>`;
      return keepingHoles(found);
    },
  );
}

/** Text as HTML, and the holes of Handlebars as they are. */
function keepingHoles(text: string): string {
  return text.replace(/(\{\{[^}]*\}\})|([^{]+|\{)/gu, (_, hole?: string, rest?: string) => {
    return hole ?? escapeHtml(rest ?? '');
  });
}
