// Emits the scripts of a plan as standalone bash. The same plan gives the same bytes.

import type { Plan, Script } from '../../plan/ir.ts';
import { collectChanges } from '../changes/collect.ts';
import { describeIrreversible, formatChangeList } from '../changes/list.ts';
import { render } from '../render.ts';
import type { Templates } from '../templates.ts';
import { declareConstants, getPlanConstants, getScriptConstants } from './constants.ts';
import { getOptionSyntax, splitTemplate } from './header.ts';
import { resolveDependencies } from './link.ts';
import { createViewBuilder } from './view.ts';

/** A file of the bundle. `mode` is octal, such as 0o755. */
export interface EmittedFile {
  readonly path: string;
  readonly mode: number;
  readonly text: string;
}

/** A script is its template, the functions and constants that it reaches, and the runtime. */
export function createScriptEmitter(
  plan: Plan,
  templates: Templates,
): (script: Script) => EmittedFile {
  const { planView, viewOf } = createViewBuilder(plan);
  const { runtime } = templates;
  const library = templates.library[plan.cluster.orchestrator];
  const planConstants = getPlanConstants(plan);
  const preamble = render(templates.preamble, planView).trimEnd();
  const commonOptions = getOptionSyntax(templates.script);

  return (script) => {
    const view = viewOf(script);
    const template = templates.scripts[script.role];
    const { functions, contents, variables, changing } = resolveDependencies(
      library,
      template,
      view,
      runtime,
    );
    const rendered = render(template, view);
    const parts = splitTemplate(rendered);
    const constants = {
      ...getScriptConstants(plan, script, view),
      ...planConstants,
      OPTION_SYNTAX: new Map([...commonOptions, ...getOptionSyntax(rendered)]),
    };
    const changes = collectChanges({ main: parts.main, library: changing, constants });
    // If the template has no "Cannot be undone:" line of its own, generate one from the declared changes, so that an
    // irreversible change always gets a warning.
    const warning = parts.irreversible === '' ? describeIrreversible(changes) : '';
    const text = render(templates.script, {
      ...view,
      ...parts,
      warning,
      changes: formatChangeList(changes),
      preamble,
      constants: declareConstants(
        { ...constants, IRREVERSIBLE: parts.irreversible || warning },
        variables,
      ),
      contents,
      functions,
      runtime,
    });
    return { path: script.path, mode: 0o755, text };
  };
}
