// Run by `npm run build`: compiles the templates once, so that no start has to.

import { writeFileSync } from 'node:fs';
import { builtFile, precompileTemplates } from './render.ts';
import { loadTemplates } from './templates.ts';

const { scripts, script, start, recover, triage, watch, alerts, runbook, choice, review, ...rest } =
  loadTemplates();
writeFileSync(
  builtFile,
  precompileTemplates(
    [
      script,
      start,
      recover,
      rest.recoverAny,
      triage,
      watch,
      alerts,
      runbook,
      choice,
      review,
      ...Object.values(scripts),
    ],
    [rest.runbookPage, rest.runbookHtml.intro, rest.runbookHtml.rest],
  ),
);
