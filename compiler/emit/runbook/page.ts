// What RUNBOOK.html and the manual's pages have in common.

import { createHash } from 'node:crypto';

/** Allows only this style sheet, so that injected markup could not run or load anything. */
export function buildPolicy(style: string): string {
  const digest = createHash('sha256').update(style).digest('base64');
  return `default-src 'none'; style-src 'sha256-${digest}'; base-uri 'none'; form-action 'none'`;
}

/** A browser shows Markdown as plain text, so each link leads to the HTML next to that file. */
export function linkToHtmlPages(html: string): string {
  return html.replace(/(<a href="[\w/-]+)\.md(?=[#"])/gu, '$1.html');
}
