// Emits the files of a bundle other than its documents: the scripts and the alert rules.

import type { Plan } from '../plan/ir.ts';
import { render } from './render.ts';
import { resolveDependencies } from './scripts/link.ts';
import { emitRecoverScript } from './scripts/recover.ts';
import { emitRemoteScript } from './scripts/remote.ts';
import { createScriptEmitter, type EmittedFile } from './scripts/script.ts';
import { emitSetUpScripts } from './scripts/set-up.ts';
import type { Templates } from './templates.ts';
import { emitTriageAndMonitoring } from './triage.ts';

/** Generates the scripts and the alert rules one at a time, so that memory does not grow with the number of hosts. */
export function* emitExecutables(plan: Plan, templates: Templates): Generator<EmittedFile> {
  const { emit } = createScriptEmitter(plan, templates);
  for (const script of plan.scripts) yield emit(script);
  yield emitRecoverScript(plan, templates);
  yield emitRemoteScript(plan, templates);
  yield* emitSetUpScripts(plan, templates);
  yield* emitTriageAndMonitoring(plan, templates);
  yield emitReviewScript(plan, templates);
}

function emitReviewScript({ cluster }: Plan, { reviewScript, library }: Templates): EmittedFile {
  const { functions } = resolveDependencies(library[cluster.orchestrator], reviewScript, {
    functions: '',
  });
  return { path: 'review.sh', mode: 0o755, text: render(reviewScript, { functions }) };
}
