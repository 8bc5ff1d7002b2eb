// Converts a Markdown template to an HTML template, so that the runbook is written once. Handlebars
// expressions pass through untouched; their values are escaped when the result is rendered.
//
// Only the syntax that our templates use is supported: headings, paragraphs, lists, checkboxes, tables,
// quotes, code blocks, links to sections, blanks to fill in, and Handlebars blocks on their own lines.

import { escapeHtml } from './inline.ts';

/** A second-level heading and its anchor. */
interface Section {
  readonly id: string;
  readonly title: string;
}

export interface HtmlTemplate {
  /** Everything before the first section. */
  readonly intro: string;
  readonly rest: string;
  readonly sections: readonly Section[];
}

export function convertTemplateToHtml(markdown: string): HtmlTemplate {
  const at = markdown.indexOf('\n## ') + 1;
  const titles = [...markdown.matchAll(/^## (.*)$/gmu)].map(([, title = '']) => title);
  return {
    intro: convertLines(parseLines(markdown.slice(0, at))),
    rest: convertLines(parseLines(markdown.slice(at))),
    sections: titles.map((title) => ({ id: toAnchor(title), title })),
  };
}

function toAnchor(title: string): string {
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

/** The first matching prefix determines the kind of a line. */
const prefixes: readonly (readonly [RegExp, Kind])[] = [
  [/^$/u, 'blank'],
  [/^(?=\{\{(?:[#/][^}]*|else)\}\}$)/u, 'block'],
  [/^(?=#{1,3} )/u, 'heading'],
  [/^\| (?=.* \|$)/u, 'row'],
  [/^> /u, 'quote'],
  [/^- \[ \] /u, 'box'],
  [/^- /u, 'item'],
  [/^(?![#\s|])/u, 'text'],
];

/** Splits Markdown into logical lines: a paragraph or a code block counts as one. */
function parseLines(markdown: string): readonly Line[] {
  const parsed: Line[] = [];
  const lines = markdown.split('\n');
  for (let at = 0; at < lines.length; at += 1) {
    const line = lines[at] ?? '';
    const before = parsed.at(-1);
    if (line === '```') {
      const end = lines.indexOf('```', at + 1);
      if (end < 0) throw new Error('unterminated code block');
      parsed.push({ kind: 'code', text: lines.slice(at + 1, end).join('\n') });
      at = end;
      continue;
    }
    if (/^\|[-|]+\|$/u.test(line) && before?.kind === 'row') {
      parsed.splice(-1, 1, { ...before, kind: 'head' });
      continue;
    }
    const [prefix, kind] = prefixes.find(([start]) => start.test(line)) ?? [];
    if (kind === undefined || prefix === undefined) {
      throw new Error(`unsupported Markdown: ${line}`);
    }
    const text = line.replace(prefix, '');
    if (kind === 'text' && before?.kind === 'text') {
      parsed.splice(-1, 1, { kind, text: `${before.text}\n${text}` });
    } else parsed.push({ kind, text });
  }
  return parsed;
}

/** The tags that enclose consecutive lines of one kind. */
const wrappers: Partial<Readonly<Record<Kind, readonly [string, string]>>> = {
  item: ['<ul>\n', '</ul>\n'],
  box: ['<ul class="boxes">\n', '</ul>\n'],
  row: ['', '</tbody>\n</table>\n'],
};

function getWrapperKind({ kind }: Line): Kind | null {
  if (kind === 'head') return 'row';
  return kind in wrappers ? kind : null;
}

function convertLines(lines: readonly Line[]): string {
  // The open wrapper, and the one that was open at the start of each Handlebars block.
  let open: Kind | null = null;
  const blocks: (Kind | null)[] = [];
  let columns: readonly string[] = [];
  let html = '';
  const switchWrapper = (to: Kind | null) => {
    if (to === open) return;
    html += (open && wrappers[open]?.[1]) ?? '';
    html += (to && wrappers[to]?.[0]) ?? '';
    open = to;
  };
  for (const [at, line] of lines.entries()) {
    if (line.kind === 'block') {
      // A list must open outside the block that repeats its items.
      const first = lines.slice(at).find(({ kind }) => kind !== 'block');
      const begins = line.text.startsWith('{{#');
      switchWrapper(
        begins ? (first === undefined ? null : getWrapperKind(first)) : (blocks.at(-1) ?? null),
      );
      if (begins) blocks.push(open);
      if (line.text.startsWith('{{/')) blocks.pop();
      html += `${line.text}\n`;
      continue;
    }
    switchWrapper(getWrapperKind(line));
    if (line.kind === 'head') columns = splitCells(line.text);
    html += convertLine(line, columns);
  }
  switchWrapper(null);
  return html;
}

function splitCells(row: string): readonly string[] {
  return row.replace(/ \|$/u, '').split(' | ');
}

/** Converts a line, without its wrapper. */
function convertLine({ kind, text }: Line, columns: readonly string[]): string {
  switch (kind) {
    case 'text':
      return `<p>${convertInline(text)}</p>\n`;
    case 'quote':
      return `<blockquote dir="auto">${convertInline(text)}</blockquote>\n`;
    case 'heading': {
      const [, signs = '', title = ''] = /^(#+) (.*)$/u.exec(text) ?? [];
      const id = signs.length === 2 ? ` id="${toAnchor(title)}"` : '';
      return `<h${signs.length}${id}>${convertInline(title)}</h${signs.length}>\n`;
    }
    case 'item':
      return `<li>${convertInline(text)}</li>\n`;
    case 'box':
      return `<li><label><input type="checkbox"> <span>${convertInline(text)}</span></label></li>\n`;
    case 'code':
      return `<pre><code>${escapeLiterals(text)}</code></pre>\n`;
    case 'head': {
      const cells = columns.map((cell) => `<th scope="col">${convertInline(cell)}</th>`);
      return `<table>\n<thead><tr>${cells.join('')}</tr></thead>\n<tbody>\n`;
    }
    case 'row': {
      const [first = '', ...others] = splitCells(text).map(convertInline);
      // Narrow screens stack the cells and label each with its column title.
      const cells = others.map((cell, at) => `<td data-title="${columns[at + 1]}">${cell}</td>`);
      return `<tr><th scope="row">${first}</th>${cells.join('')}</tr>\n`;
    }
    default:
      return '';
  }
}

/** Converts code spans, bold text, labelled blanks and links to sections. */
function convertInline(text: string): string {
  return text
    .replace(
      /\{\{[^}]*\}\}|([A-Z][\w ,-]*): `(_+)`|`([^`]+)`|\*\*([^*]+)\*\*|[&<>]/gu,
      (found, label?: string, blank?: string, code?: string, strong?: string) => {
        if (blank !== undefined) {
          return `<label>${label}: <input type="text" size="${blank.length}" autocomplete="off"></label>`;
        }
        if (code !== undefined) return `<code>${escapeLiterals(code)}</code>`;
        if (strong !== undefined) return `<strong>${escapeLiterals(strong)}</strong>`;
        return escapeLiterals(found);
      },
    )
    .replace(/\[([^\]]+)\]\((#[a-z-]+)\)/gu, '<a href="$2">$1</a>');
}

/** Escapes everything except Handlebars expressions. */
function escapeLiterals(text: string): string {
  return text.replace(/(\{\{[^}]*\}\})|([^{]+|\{)/gu, (_, expression?: string, rest?: string) => {
    return expression ?? escapeHtml(rest ?? '');
  });
}
