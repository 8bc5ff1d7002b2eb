// The runbook's view -> RUNBOOK.html: one file for a browser and for paper, without scripts.

import { createHash } from 'node:crypto';
import { renderHtml } from '../render.ts';
import type { Templates } from '../templates.ts';
import { buildQuorumDiagrams } from './diagrams.ts';
import type { RunbookView } from './runbook.ts';

/** The runbook as a page. The same view gives the same bytes. */
export function emitRunbookHtml(view: RunbookView, templates: Templates): string {
  const { intro, rest, sections } = templates.runbookHtml;
  const style = `${templates.runbookStyle}${paperStyle(view.plan)}`;
  return renderHtml(templates.runbookPage, {
    ...view,
    style,
    // Nothing but this style: if markup ever came in, a browser would not run or load it.
    policy: `default-src 'none'; style-src 'sha256-${createHash('sha256').update(style).digest('base64')}'; base-uri 'none'; form-action 'none'`,
    sections,
    pictures: buildQuorumDiagrams(view),
    intro: { html: renderHtml(intro, view) },
    rest: { html: renderHtml(rest, view) },
  });
}

/** The name of the plan on every page of paper: pages of two bundles must not be mixed up. */
function paperStyle(plan: string): string {
  const literal = plan.replace(
    /[^A-Za-z0-9-]/gu,
    (letter) => `\\${letter.codePointAt(0)?.toString(16)} `,
  );
  return `@page { @bottom-left { content: "${literal}"; } }\n`;
}
