// Generates set-up.sh and, on Swarm, the two scripts that save and serve container images.

import type { Plan } from '../../plan/ir.ts';
import type { Templates } from '../templates.ts';
import { renderStandaloneScript } from './link.ts';
import type { Option } from './option.ts';
import type { EmittedFile } from './script.ts';
import { listSetUpOptions, saveImagesOptions, serveImagesOptions } from './utility-options.ts';

export function emitSetUpScripts(plan: Plan, templates: Templates): readonly EmittedFile[] {
  const swarm = plan.cluster.orchestrator === 'swarm';
  const emit = (path: string, template: string, options: readonly Option[]) => ({
    path,
    mode: 0o755,
    text: renderStandaloneScript(plan, templates, template, options),
  });
  const setUp = emit('set-up.sh', templates.setUp, listSetUpOptions(swarm));
  if (!swarm) return [setUp];
  return [
    setUp,
    emit('save-images.sh', templates.saveImages, saveImagesOptions),
    emit('serve-images.sh', templates.serveImages, serveImagesOptions),
  ];
}
