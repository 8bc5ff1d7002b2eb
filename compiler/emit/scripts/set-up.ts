// Emits set-up.sh, the one command that prepares a server. It is the same in every directory of a bundle.

import type { Plan } from '../../plan/ir.ts';
import type { Templates } from '../templates.ts';
import { renderStandalone } from './link.ts';
import type { EmittedFile } from './script.ts';

export function emitSetUp(plan: Plan, templates: Templates): EmittedFile {
  return {
    path: 'set-up.sh',
    mode: 0o755,
    text: renderStandalone(plan, templates, templates.setUp),
  };
}
