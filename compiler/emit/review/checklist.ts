// Emits REVIEW.md, REVIEW.html and review.sh.

import type { Plan } from '../../plan/ir.ts';
import { render } from '../render.ts';
import { resolveDependencies } from '../scripts/link.ts';
import { createScriptEmitter, type EmittedFile } from '../scripts/script.ts';
import type { Templates } from '../templates.ts';
import { buildAuditView } from './audit-view.ts';
import { buildClusterView } from './cluster-view.ts';
import { emitReviewHtml } from './html.ts';
import { createReadingList } from './reading-list.ts';
import { describeParts } from './review-parts.ts';
import { arrangeByPart } from './subjects.ts';
import { selectExamples, summarizeChanges } from './summary.ts';

/** Collects files as they are emitted, then generates the review files. */
export function createReviewEmitter() {
  const reader = createReadingList();

  /** Adds a script to the reading list, and returns the file unchanged. */
  function add(file: EmittedFile): EmittedFile {
    if (file.path.endsWith('.sh')) reader.add(file.path, file.text);
    return file;
  }

  /** Generates the review files. The scripts of `plan` must have been added before those of any other plan. */
  function* files(title: string, plan: Plan, templates: Templates): Generator<EmittedFile> {
    const reviewScript = add(emitReviewScript(plan, templates));
    const kinds = reader.kinds();
    const folder = kinds[0]?.paths[0]?.replace(/[^/]*$/u, '') ?? '';
    const examples = selectExamples(plan, folder);
    const emitScript = createScriptEmitter(plan, templates);
    const scripts = new Map([
      ...kinds.map(({ paths: [path = ''], text }) => [path, text] as const),
      ...examples.map(({ path, script }) => [path, emitScript(script).text] as const),
    ]);
    const summary = summarizeChanges(examples, (path) => scripts.get(path) ?? null);
    const parts = arrangeByPart(kinds, summary, describeParts(plan));
    const review = { plan, folder, summary, examples, scripts, parts };
    const markdown = {
      cluster: render(templates.review, { ...buildClusterView(review), title }),
      audit: render(templates.audit, buildAuditView(review)),
    };
    yield { path: 'REVIEW.md', mode: 0o644, text: `${markdown.cluster}\n${markdown.audit}` };
    const html = emitReviewHtml(title, markdown, scripts, parts, templates);
    yield { path: 'REVIEW.html', mode: 0o644, text: html };
    yield reviewScript;
  }

  return { add, files };
}

function emitReviewScript({ cluster }: Plan, templates: Templates): EmittedFile {
  const { reviewScript, library } = templates;
  const { functions } = resolveDependencies(library[cluster.orchestrator], reviewScript, {
    functions: '',
  });
  return { path: 'review.sh', mode: 0o755, text: render(reviewScript, { functions }) };
}
