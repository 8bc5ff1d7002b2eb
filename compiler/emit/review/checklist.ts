// Emits the REVIEW.md checklist and review.sh.

import type { Plan } from '../../plan/ir.ts';
import { toolPath } from '../../tools/tool.ts';
import { render } from '../render.ts';
import type { EmittedFile } from '../scripts/script.ts';
import type { Templates } from '../templates.ts';
import { countLines, createReadingList } from './reading-list.ts';

/** Collects files as they are emitted, then generates the review files. */
export function createReviewEmitter() {
  const reader = createReadingList();
  return {
    /** Returns the file as it is. */
    add(file: EmittedFile): EmittedFile {
      if (file.path.endsWith('.sh')) reader.add(file.path, file.text);
      return file;
    },

    *files(title: string, { tools = [] }: Plan, templates: Templates): Generator<EmittedFile> {
      const check = { path: 'review.sh', mode: 0o755, text: templates.reviewScript };
      const rows = this.add(check) && reader.kinds();
      const text = render(templates.review, {
        title,
        total: rows.reduce((sum, { main, added }) => sum + countLines(main) + added.lines, 0),
        rows: rows.map(({ paths: [path = '', ...others], title: what, main, added }) => {
          return { path, others: others.length, what, lines: countLines(main), added };
        }),
        tools: tools.map((tool) => ({ ...tool, path: toolPath(tool) })),
      });
      yield { path: 'REVIEW.md', mode: 0o644, text };
      yield check;
    },
  };
}
