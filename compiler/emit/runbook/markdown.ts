// Converts a Markdown document to HTML, so that each page needs only one source. Raw HTML is escaped. Links can lead
// only to the page itself or to files next to it.

import { Marked, type RendererObject, type TokenizerAndRendererExtension } from 'marked';
import { escapeHtml } from './inline.ts';

export interface HtmlDocument {
  /** Everything before the first section. */
  readonly intro: string;
  readonly rest: string;
  /** The second-level headings and their anchors. */
  readonly sections: readonly { readonly id: string; readonly title: string }[];
}

export function convertMarkdownToHtml(markdown: string): HtmlDocument {
  const tokens = marked.lexer(markdown);
  const headings = tokens.flatMap((token) =>
    token.type === 'heading' && token.depth === 2 ? [token] : [],
  );
  const start = headings[0] === undefined ? tokens.length : tokens.indexOf(headings[0]);
  return {
    intro: marked.parser(tokens.slice(0, start)),
    rest: marked.parser(tokens.slice(start)),
    sections: headings.map(({ text }) => ({ id: toAnchor(text), title: text })),
  };
}

/** Returns the anchor that GitHub gives a heading, so that a link works in both Markdown and HTML. */
export function toAnchor(title: string): string {
  return title
    .toLowerCase()
    .replace(/[^\w -]/gu, '')
    .replaceAll(' ', '-');
}

const labelledBlank = /([A-Z][\w ,-]*): `(_+)`/u;

/**
 * Finds a blank that the reader fills in, such as "Date: `____`". The Markdown parser calls this function for every
 * token. The regular expression is slow on long text, so a cheap test comes first.
 */
const findFillInField = (text: string) => (text.includes('`_') ? labelledBlank.exec(text) : null);

/** Turns "Initials: `____`" into a text field. */
const blank: TokenizerAndRendererExtension = {
  name: 'blank',
  level: 'inline',
  start: (text) => findFillInField(text)?.index,
  tokenizer(text) {
    const match = findFillInField(text);
    if (match?.index !== 0) return undefined;
    return { type: 'blank', raw: match[0], label: match[1], size: match[2]?.length };
  },
  renderer: ({ label, size }) =>
    `<label>${label}: <input type="text" size="${size}" autocomplete="off"></label>`,
};

const renderer: RendererObject = {
  html: ({ text }) => escapeHtml(text),
  image: ({ text }) => escapeHtml(text),
  checkbox: () => '',

  heading({ depth, text, tokens }) {
    const id = depth === 2 ? ` id="${toAnchor(text)}"` : '';
    return `<h${depth}${id}>${this.parser.parseInline(tokens)}</h${depth}>\n`;
  },

  link({ href, tokens }) {
    const text = this.parser.parseInline(tokens);
    return /^(?!\/)[\w./#-]+$/u.test(href) ? `<a href="${href}">${text}</a>` : text;
  },

  listitem({ task, tokens }) {
    if (!task) return false;
    const text = this.parser.parse(tokens);
    return `<li class="box"><label><input type="checkbox"> <span>${text}</span></label></li>\n`;
  },

  // The first cell of a row is the row's heading. On a narrow screen the other cells are stacked, and each shows its
  // column's title from `data-title`.
  table({ header, rows }) {
    const head = header.map(
      ({ tokens }) => `<th scope="col">${this.parser.parseInline(tokens)}</th>`,
    );
    const body = rows.map((row) => {
      const cells = row.map(({ tokens }, column) => {
        const content = this.parser.parseInline(tokens);
        if (column === 0) return `<th scope="row">${content}</th>`;
        return `<td data-title="${escapeHtml(header[column]?.text ?? '')}">${content}</td>`;
      });
      return `<tr>${cells.join('')}</tr>\n`;
    });
    return `<table>\n<thead><tr>${head.join('')}</tr></thead>\n<tbody>\n${body.join('')}</tbody>\n</table>\n`;
  },
};

const marked = new Marked({
  extensions: [blank],
  renderer,
  // Do not turn bare URLs and e-mail addresses into links.
  tokenizer: { url: () => undefined },
});
