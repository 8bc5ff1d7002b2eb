// Emits the pages of the manual that an operator needs on a host without plan or a network.

import type { Plan } from '../plan/ir.ts';
import type { EmittedFile } from './scripts/script.ts';
import type { Templates } from './templates.ts';

/** These pages are about work on the machine where plan is installed. */
const workstationPages = [
  'README.md',
  'set-up.md',
  'changing-a-cluster.md',
  'review.md',
  'inventory.md',
  'measurements.md',
];

export function emitManual({ cluster }: Plan, templates: Templates): readonly EmittedFile[] {
  const omitted =
    cluster.orchestrator === 'systemd' ? workstationPages : [...workstationPages, 'systemd.md'];
  return templates.manual
    .filter(({ name }) => !omitted.includes(name))
    .map(({ name, text }) => ({
      path: `manual/${name}`,
      mode: 0o644,
      text: unlinkPages(text, omitted),
    }));
}

/** Reduces each link to one of these pages to its text. */
function unlinkPages(markdown: string, pages: readonly string[]): string {
  return markdown.replace(/\[([^\]]+)\]\(([^)#]+)[^)]*\)/gu, (link, text: string, page: string) =>
    pages.includes(page) ? text : link,
  );
}
