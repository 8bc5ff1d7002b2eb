// A sentence of a view -> its text in Markdown or in HTML. So one view serves both runbooks.

/** Plain text, or a literal that a person types or compares. */
type Span = string | { readonly code: string };

/** A sentence in spans. Values of the inventory are spans of their own: none is read as markup. */
export type Inline = readonly Span[];

/** A literal, such as a path or a command. */
export function code(text: string): Span {
  return { code: text };
}

/** Words with spans: sentence`the snapshot ${code(path)}`. */
export function sentence(
  texts: TemplateStringsArray,
  ...values: readonly (Span | Inline)[]
): Inline {
  return texts.flatMap((text, index) => [text, ...[values[index] ?? []].flat()]);
}

/** Spans with a text between each two. */
export function joinSpans(spans: readonly Span[], between: string): Inline {
  return spans.flatMap((span, index) => (index === 0 ? [span] : [between, span]));
}

/** The sentence in Markdown. */
export function toMarkdown(words: Inline): string {
  return words
    .map((span) => {
      if (typeof span === 'string') return span;
      return span.code.includes('`') ? `\`\` ${span.code} \`\`` : `\`${span.code}\``;
    })
    .join('');
}

/** The sentence in HTML. */
export function toHtml(words: Inline): string {
  return words
    .map((span) =>
      typeof span === 'string' ? escapeHtml(span) : `<code>${escapeHtml(span.code)}</code>`,
    )
    .join('');
}

const entities: Readonly<Record<string, string>> = {
  '&': '&amp;',
  '<': '&lt;',
  '>': '&gt;',
  '"': '&quot;',
  "'": '&#39;',
};

/** Text as HTML shows it, in elements and in quoted attributes. */
export function escapeHtml(text: string): string {
  return text.replace(/[&<>"']/gu, (found) => entities[found] ?? found);
}
