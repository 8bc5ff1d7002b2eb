// Plan -> its scripts, each standalone bash. Pure: the same plan gives the same bytes.

import type { Plan, Script } from '../../plan/ir.ts';
import { memoize } from '../../util/memoize.ts';
import { render } from '../render.ts';
import type { Templates } from '../templates.ts';
import { callsIn, functionsIn } from './functions.ts';
import { createViewBuilder } from './view.ts';

/** A file of the bundle. `mode` is octal, such as 0o755. */
export interface EmittedFile {
  readonly path: string;
  readonly mode: number;
  readonly text: string;
}

/**
 * Emits the scripts of a plan, one by one. A template has the title and what is special in its comment,
 * then the page. The script carries the functions that the page reaches, and the constants that they read.
 */
export function createScriptEmitter(
  plan: Plan,
  templates: Templates,
): (script: Script) => EmittedFile {
  const { viewOf, constantsOf } = createViewBuilder(plan);
  const frame =
    plan.tools === undefined
      ? templates.frame
      : templates.frame.replace(/^ {2}prove$/mu, '  take_tools\n  prove');
  // Thousands of scripts of a large cluster reach the same few sets of functions.
  const carriedBy = memoize((calls) => {
    const functions = functionsIn(templates.functions, `${calls}\n${frame}`).map(
      (each) => each.text,
    );
    return { functions: functions.join('\n\n'), names: namesIn([...functions, frame].join('\n')) };
  });
  let start: string | null = null;
  return (script) => {
    const view = viewOf(script);
    start ??= render(templates.start, view).trimEnd();
    const [comment = '', ...rest] = render(templates.scripts[script.role], view).split('\n\n');
    const [title = '', , ...about] = comment.split('\n').map((line) => line.slice(2));
    const page = rest.join('\n\n').trimEnd();
    const { functions, names } = carriedBy(callsIn(templates.functions, page));
    const own = namesIn(page);
    const text = render(templates.script, {
      ...view,
      ...{ start, title, about, page, functions, frame },
      constants: constantsOf(script).filter(({ name }) => names.has(name) || own.has(name)),
    });
    return { path: script.path, mode: 0o755, text };
  };
}

/** The constants that bash text reads. */
function namesIn(text: string): ReadonlySet<string> {
  return new Set([...text.matchAll(/\$\{[#!]?([A-Z_]+)/gu)].map(([, name = '']) => name));
}
