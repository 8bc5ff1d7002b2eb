// Puts the functions of a script in the order in which a reviewer needs them.

import { parseFunctions } from '../../bash/functions.ts';
import type { ChangingFunctions } from '../changes/collect.ts';
import { type Chapter, readModuleHeading } from '../headings.ts';
import { removeFunctions, type ScriptFunction } from '../parts.ts';
import { findFunctionsOnUsualPath, listExpectedConditions } from '../usual-path.ts';

const baseModule = 1;

/**
 * Divides a script's functions into the chapters Steps, Checks, Rarer paths and Helpers, and omits empty chapters. The
 * chapter Steps has the functions that make changes in a typical run, which skips branches marked `# Rarely:`.
 */
export function arrangeChapters(
  source: string,
  linked: readonly ScriptFunction[],
  changing: ChangingFunctions,
): readonly Chapter<ScriptFunction>[] {
  const own = parseFunctions(source);
  const functions = new Map([...own, ...linked].map(({ name, text }) => [name, text]));
  const expected = listExpectedConditions(source);
  const listUsualCalls = (start: string) => findFunctionsOnUsualPath(start, functions, expected);
  const [applied, checked] = [listUsualCalls('apply'), listUsualCalls('preflight')];
  const usual = new Set([
    ...checked,
    ...listUsualCalls('make_and_show_restore_plan'),
    ...listUsualCalls('guard_phase'),
    ...listUsualCalls(removeFunctions(source, own)),
  ]);

  const isFromBaseLibrary = ({ module }: ScriptFunction) =>
    readModuleHeading(module).number === baseModule;
  const isStep = (each: ScriptFunction) =>
    applied.has(each.name) &&
    (changing.has(each.name) || !(checked.has(each.name) || isFromBaseLibrary(each)));
  const steps = linked.filter(isStep);
  const others = linked.filter((each) => !isStep(each) && !isFromBaseLibrary(each));
  const checks = others.filter(({ name }) => usual.has(name));

  return [
    {
      title: 'Steps',
      summary: 'every change on the usual path, in the order of the steps',
      functions: sortFilesByFirstCall(steps, applied),
    },
    {
      title: 'Checks',
      summary: 'what the usual path reads and requires. A review of that path can stop here',
      functions: sortFilesByFirstCall(checks, usual),
    },
    {
      title: 'Rarer paths',
      summary: 'what only an unusual incident or a failure reaches',
      functions: others.filter(({ name }) => !usual.has(name)),
    },
    {
      title: 'Helpers',
      summary: 'messages, options, waits and files, which all scripts share',
      functions: linked.filter((each) => !isStep(each) && isFromBaseLibrary(each)),
    },
  ].filter((chapter) => chapter.functions.length > 0);
}

/**
 * Groups the functions by source file. The files appear in the order in which the script first calls one of their
 * functions. Each file keeps its own order, because it is written to be read from the top.
 */
function sortFilesByFirstCall(
  functions: readonly ScriptFunction[],
  calls: ReadonlySet<string>,
): readonly ScriptFunction[] {
  const getFile = ({ module, file }: ScriptFunction) => module + file;
  const byName = new Map(functions.map((each) => [each.name, each]));
  const files = new Set([...calls].flatMap((name) => byName.get(name) ?? []).map(getFile));
  return [...files].flatMap((file) => functions.filter((each) => getFile(each) === file));
}
