// Puts the functions of a script in the order in which a reviewer needs them.

import { parseFunctions } from '../../bash/functions.ts';
import type { ChangingFunctions } from '../changes/collect.ts';
import { type Chapter, readModuleHeading } from '../headings.ts';
import { removeFunctions, type ScriptFunction } from '../parts.ts';
import { followUsualPath, listExpectedConditions } from '../usual-path.ts';

const baseModule = 1;

/**
 * Divides a script's functions into the chapters Steps, Checks, Rarer paths and Helpers, and omits empty chapters. A
 * function goes into Steps if it leads to a change outside the `# Rarely:` branches.
 */
export function arrangeChapters(
  source: string,
  linked: readonly ScriptFunction[],
  changing: ChangingFunctions,
): readonly Chapter<ScriptFunction>[] {
  const own = parseFunctions(source);
  const functions = new Map([...own, ...linked].map(({ name, text }) => [name, text]));
  const expected = listExpectedConditions(source);
  const follow = (start: string) => followUsualPath(start, functions, expected);
  const [applied, checked] = [follow('apply'), follow('preflight')];
  const usual = new Set([
    ...checked,
    ...follow('present_plan'),
    ...follow(removeFunctions(source, own)),
  ]);

  const isHelper = ({ module }: ScriptFunction) => readModuleHeading(module).number === baseModule;
  const isStep = (each: ScriptFunction) =>
    applied.has(each.name) &&
    (changing.has(each.name) || !(checked.has(each.name) || isHelper(each)));
  const steps = linked.filter(isStep);
  const others = linked.filter((each) => !isStep(each) && !isHelper(each));
  const checks = others.filter(({ name }) => usual.has(name));

  return [
    {
      title: 'Steps',
      summary: 'every change on the usual path, in the order of the steps',
      functions: sortFilesByCall(steps, applied),
    },
    {
      title: 'Checks',
      summary: 'what the usual path reads and requires. A review of that path can stop here',
      functions: sortFilesByCall(checks, usual),
    },
    {
      title: 'Rarer paths',
      summary: 'what only an unusual incident or a failure reaches',
      functions: others.filter(({ name }) => !usual.has(name)),
    },
    {
      title: 'Helpers',
      summary: 'messages, options, waits and files, which all scripts share',
      functions: linked.filter((each) => !isStep(each) && isHelper(each)),
    },
  ].filter((chapter) => chapter.functions.length > 0);
}

/**
 * Sorts the functions by source file, in the order in which the script first calls into each file. Within a file the
 * order is kept, because each file is written to be read from the top.
 */
function sortFilesByCall(
  functions: readonly ScriptFunction[],
  calls: ReadonlySet<string>,
): readonly ScriptFunction[] {
  const getFile = ({ module, file }: ScriptFunction) => module + file;
  const byName = new Map(functions.map((each) => [each.name, each]));
  const files = new Set([...calls].flatMap((name) => byName.get(name) ?? []).map(getFile));
  return [...files].flatMap((file) => functions.filter((each) => getFile(each) === file));
}
