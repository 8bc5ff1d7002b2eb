// Builds sentences that contain values from the inventory, and escapes them for Markdown and HTML.

/** A piece of a sentence: plain text, or code such as a path or a command. */
type Span = string | { readonly code: string };

/** A sentence as a list of pieces. Each piece is escaped on output, so inventory values never become markup. */
export type Inline = readonly Span[];

/** Marks a piece of a sentence as code, such as a path or a command. */
export function code(text: string): Span {
  return { code: text };
}

/** Builds a sentence from a template literal. Example: sentence`the snapshot ${code(path)}`. */
export function sentence(
  texts: TemplateStringsArray,
  ...values: readonly (Span | Inline)[]
): Inline {
  return texts.flatMap((text, index) => [text, ...[values[index] ?? []].flat()]);
}

/** Joins pieces of text or code into a sentence, with `separator` between them. */
export function joinSpans(spans: readonly Span[], separator: string): Inline {
  return spans.flatMap((span, index) => (index === 0 ? [span] : [separator, span]));
}

/**
 * Converts a sentence to escaped Markdown. A pipe inside code is not escaped, so such code must not go into a table
 * cell.
 */
export function toMarkdown(spans: Inline): string {
  return spans
    .map((span) =>
      typeof span === 'string' ? escapeMarkdown(span) : toMarkdownCodeSpan(span.code),
    )
    .join('')
    .replace(/^\s+/u, (indent) => '&nbsp;'.repeat(indent.length))
    .replace(/^[#+=-]|(?<=^\d+)[.)](?!\S)/u, '\\$&'); // would start a heading or a list
}

function escapeMarkdown(text: string): string {
  return text.replace(/[\\`*_[\]<>|&~$]/gu, '\\$&');
}

function toMarkdownCodeSpan(text: string): string {
  const longestRun = Math.max(0, ...(text.match(/`+/gu) ?? []).map((run) => run.length));
  const fence = '`'.repeat(longestRun + 1);
  return longestRun === 0 ? `${fence}${text}${fence}` : `${fence} ${text} ${fence}`;
}

const entities: Readonly<Record<string, string>> = {
  '&': '&amp;',
  '<': '&lt;',
  '>': '&gt;',
  '"': '&quot;',
  "'": '&#39;',
};

/** Escapes text for element content and quoted attributes. */
export function escapeHtml(text: string): string {
  return text.replace(/[&<>"']/gu, (found) => entities[found] ?? found);
}
