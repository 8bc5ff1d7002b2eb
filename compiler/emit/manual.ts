// Emits the manual as Markdown and as HTML, for an operator on a host that has neither plan nor a network.

import type { Plan } from '../plan/ir.ts';
import { renderHtml } from './render.ts';
import { buildContentSecurityPolicy, convertPageToHtml } from './runbook/page.ts';
import type { EmittedFile } from './scripts/script.ts';
import type { Templates } from './templates.ts';

export function emitManual({ cluster }: Plan, templates: Templates): readonly EmittedFile[] {
  const isSystemd = cluster.orchestrator === 'systemd';
  return templates.manual
    .filter(({ name }) => isSystemd || name !== 'systemd.md')
    .flatMap(({ name, text }) => {
      const markdown = isSystemd ? text : unlinkSystemdPage(text);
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
    policy: buildContentSecurityPolicy(style),
    body: { html: convertPageToHtml(markdown) },
  });
}

/** Replaces each link to systemd.md with its plain text, because a bundle for Swarm lacks that page. */
function unlinkSystemdPage(markdown: string): string {
  return markdown.replace(/\[([^\]]+)\]\(systemd\.md[^)]*\)/gu, '$1');
}
