// Renders RUNBOOK.html: one self-contained file for screen and paper, without JavaScript.

import { renderHtml } from '../render.ts';
import type { Templates } from '../templates.ts';
import { buildQuorumDiagrams } from './diagrams.ts';
import { convertMarkdownToHtml } from './markdown.ts';
import { buildContentSecurityPolicy, linkToHtmlPages } from './page.ts';
import { emitRunbook, type RunbookView } from './runbook.ts';

export function emitRunbookHtml(view: RunbookView, templates: Templates): string {
  const { intro, rest, sections } = convertMarkdownToHtml(emitRunbook(view, templates));
  const style = `${templates.runbookStyle}${buildFooterStyle(view.plan)}`;
  return renderHtml(templates.runbookPage, {
    ...view,
    style,
    policy: buildContentSecurityPolicy(style),
    sections,
    diagrams: buildQuorumDiagrams(view),
    intro: { html: linkToHtmlPages(intro) },
    rest: { html: linkToHtmlPages(rest) },
  });
}

/** Returns CSS that prints the bundle's name on every page, so that printouts of two bundles cannot be mixed up. */
function buildFooterStyle(plan: string): string {
  const literal = plan.replace(
    /[^A-Za-z0-9-]/gu,
    (letter) => `\\${letter.codePointAt(0)?.toString(16)} `,
  );
  return `@page { @bottom-left { content: "${literal}"; } }\n`;
}
