// What the HTML pages of a bundle have in common.

import { createHash } from 'node:crypto';
import { convertMarkdownToHtml } from './markdown.ts';

/**
 * Builds a Content Security Policy that allows only this style sheet, so that injected markup cannot run or load
 * anything.
 */
export function buildContentSecurityPolicy(style: string): string {
  const digest = createHash('sha256').update(style).digest('base64');
  return `default-src 'none'; style-src 'sha256-${digest}'; base-uri 'none'; form-action 'none'`;
}

/**
 * Changes links to Markdown pages into links to their HTML versions, because a browser shows Markdown as plain text.
 */
export function linkToHtmlPages(html: string): string {
  return html.replace(/(<a href="[\w/-]+)\.md(?=[#"])/gu, '$1.html');
}

/** Converts a Markdown page to HTML, and points its links at the HTML versions of other pages. */
export function convertPageToHtml(markdown: string): string {
  const { intro, rest } = convertMarkdownToHtml(markdown);
  return linkToHtmlPages(intro + rest);
}
