// Renders RUNBOOK.html: one self-contained file for screen and paper, without JavaScript.

import { createHash } from 'node:crypto';
import { renderHtml } from '../render.ts';
import type { Templates } from '../templates.ts';
import { buildQuorumDiagrams } from './diagrams.ts';
import { convertMarkdownToHtml } from './markdown.ts';
import { emitRunbook, type RunbookView } from './runbook.ts';

export function emitRunbookHtml(view: RunbookView, templates: Templates): string {
  const { intro, rest, sections } = convertMarkdownToHtml(emitRunbook(view, templates));
  const style = `${templates.runbookStyle}${buildFooterStyle(view.plan)}`;
  return renderHtml(templates.runbookPage, {
    ...view,
    style,
    // Allows only this style sheet, so that injected markup could not run or load anything.
    policy: `default-src 'none'; style-src 'sha256-${createHash('sha256').update(style).digest('base64')}'; base-uri 'none'; form-action 'none'`,
    sections,
    diagrams: buildQuorumDiagrams(view),
    intro: { html: intro },
    rest: { html: rest },
  });
}

/** Prints the plan name on every page, so that printouts of two bundles cannot be mixed up. */
function buildFooterStyle(plan: string): string {
  const literal = plan.replace(
    /[^A-Za-z0-9-]/gu,
    (letter) => `\\${letter.codePointAt(0)?.toString(16)} `,
  );
  return `@page { @bottom-left { content: "${literal}"; } }\n`;
}
