// Run by `npm run build`: precompiles the templates, so that the CLI starts faster.

import { writeFileSync } from 'node:fs';
import { builtFile, precompileTemplates } from './render.ts';
import { loadTemplates } from './templates.ts';

const templates = loadTemplates();
const { script, preamble, recover, setUp, triage, watch } = templates;
const { alerts, runbook, readme, review, runbookPage } = templates;
const bash = [
  script,
  preamble,
  recover,
  templates.remote,
  setUp,
  templates.saveImages,
  templates.serveImages,
  triage,
  watch,
  templates.reviewScript,
  ...Object.values(templates.scripts),
];
const html = [runbookPage, templates.reviewPage, templates.auditPage, templates.manualPage];
writeFileSync(
  builtFile,
  precompileTemplates([...bash, alerts, runbook, readme, review, templates.audit], html),
);
