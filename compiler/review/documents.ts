// Generates two documents, each as Markdown and as HTML: REVIEW, which a colleague signs for the cluster, and AUDIT,
// which covers the code.

import { render, renderHtml } from '../emit/render.ts';
import { buildContentSecurityPolicy, convertPageToHtml } from '../emit/runbook/page.ts';
import { createScriptEmitter, type EmittedFile } from '../emit/scripts/script.ts';
import type { Templates } from '../emit/templates.ts';
import type { Plan } from '../plan/ir.ts';
import { emitAuditHtml } from './audit-html.ts';
import { buildAuditView } from './audit-view.ts';
import { buildClusterView } from './cluster-view.ts';
import { divideCore } from './core-parts.ts';
import { assignCodeToAuditParts } from './portions.ts';
import type { ScriptKind } from './reading-list.ts';
import { describeAuditParts } from './review-parts.ts';
import { buildRuleTable } from './rule-tables.ts';
import { selectExampleScripts, summarizeChanges } from './summary.ts';

export function emitReviewDocuments(
  plan: Plan,
  kinds: readonly ScriptKind[],
  templates: Templates,
): readonly EmittedFile[] {
  const title = buildDocumentTitle(plan);
  const emitter = createScriptEmitter(plan, templates);
  const examples = selectExampleScripts(plan);
  const scripts = new Map(kinds.map(({ paths: [path = ''], text }) => [path, text]));
  for (const example of examples) {
    if (!scripts.has(example.path)) scripts.set(example.path, emitter.emit(example).text);
  }
  const summary = summarizeChanges(examples, (path) => scripts.get(path) ?? null);
  const parts = assignCodeToAuditParts(kinds, summary, describeAuditParts(plan));
  const review = render(templates.review, { ...buildClusterView(plan), title });
  const core = divideCore(kinds, summary);
  const auditView = {
    ...buildAuditView({ plan, emitter, summary, examples, scripts, parts, core }),
    rules: templates.rules.map(buildRuleTable),
    title,
  };
  // The page shows the code in panes of its own, where each call is a link.
  const renderAudit = (hasPanes: boolean) => render(templates.audit, { ...auditView, hasPanes });
  const style = `${templates.runbookStyle}${templates.reviewStyle}`;
  return Object.entries({
    'REVIEW.md': review,
    'REVIEW.html': renderHtml(templates.reviewPage, {
      title,
      style,
      policy: buildContentSecurityPolicy(style),
      body: { html: convertPageToHtml(review) },
    }),
    'AUDIT.md': renderAudit(false),
    'AUDIT.html': emitAuditHtml(title, renderAudit(true), { scripts, parts, core }, templates),
  }).map(([path, text]) => ({ path, mode: 0o644, text }));
}

function buildDocumentTitle({ cluster, recovery }: Plan): string {
  return `cluster ${cluster.name}, for ${recovery.host === null ? 'every recovery host' : `a recovery on ${recovery.host}`}`;
}
