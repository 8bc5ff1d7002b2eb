// Emits the pages of the manual that an operator needs on a host without plan or a network, as Markdown and as HTML.

import type { Plan } from '../plan/ir.ts';
import { renderHtml } from './render.ts';
import { buildPolicy, convertPage } from './runbook/page.ts';
import type { EmittedFile } from './scripts/script.ts';
import type { Templates } from './templates.ts';

/** These pages are left out of bundles, because they describe work on the machine where plan is installed. */
const workstationPages = [
  'README.md',
  'set-up.md',
  'review.md',
  'practice.md',
  'zones.md',
  'post-mortem.md',
  'limits.md',
  'inventory.md',
  'measurements.md',
  'versions.md',
];

export function emitManual({ cluster }: Plan, templates: Templates): readonly EmittedFile[] {
  const omitted =
    cluster.orchestrator === 'systemd' ? workstationPages : [...workstationPages, 'systemd.md'];
  return templates.manual
    .filter(({ name }) => !omitted.includes(name))
    .flatMap(({ name, text }) => {
      const markdown = unlinkPages(text, omitted);
      const html = renderPage(markdown, templates);
      return [
        { path: `manual/${name}`, mode: 0o644, text: markdown },
        { path: `manual/${name.replace(/\.md$/u, '.html')}`, mode: 0o644, text: html },
      ];
    });
}

function renderPage(markdown: string, templates: Templates): string {
  const style = `${templates.runbookStyle}${templates.manualStyle}`;
  return renderHtml(templates.manualPage, {
    title: /^# (.*)/u.exec(markdown)?.[1] ?? '',
    style,
    policy: buildPolicy(style),
    body: { html: convertPage(markdown) },
  });
}

/** Replaces each link to one of the given pages with its plain text, so that the bundle has no broken links. */
function unlinkPages(markdown: string, pages: readonly string[]): string {
  return markdown.replace(/\[([^\]]+)\]\(([^)#]+)[^)]*\)/gu, (link, text: string, page: string) =>
    pages.includes(page) ? text : link,
  );
}
