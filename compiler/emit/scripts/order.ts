// Puts the functions of a script in the order in which a reviewer needs them.

import { type BashFunction, parseFunctions } from '../../bash/functions.ts';
import { findCore } from '../core.ts';
import type { Chapter } from '../headings.ts';
import { removeFunctions, type ScriptFunction } from '../parts.ts';
import { entryPoints, findFunctionsOnUsualPath, listExpectedConditions } from '../usual-path.ts';

/**
 * Divides a script's library functions into chapters, with the core first, and omits empty chapters. The argument
 * `definitions` has the same functions as `linked`, parsed.
 */
export function arrangeChapters(
  source: string,
  linked: readonly ScriptFunction[],
  definitions: readonly BashFunction[],
): readonly Chapter<ScriptFunction>[] {
  const own = parseFunctions(source);
  const core = findCore([...own, ...definitions]);
  const usual = findFunctionsOnUsualPath(
    entryPoints + removeFunctions(source, own),
    new Map([...own, ...linked].map(({ name, text }) => [name, text])),
    listExpectedConditions(source),
  );
  const inCore = linked.filter(({ name }) => core.has(name));

  return [
    {
      title: 'Core',
      summary: 'the changes, guards and rules of the usual path, in the order in which they run',
      functions: sortFilesByFirstCall(
        inCore.filter(({ name }) => usual.has(name)),
        usual,
      ),
    },
    {
      title: 'Rarer core',
      summary: 'the same for an unusual incident or a failure. A review can stop here',
      functions: inCore.filter(({ name }) => !usual.has(name)),
    },
    {
      title: 'Read-only',
      summary:
        'observing, waiting and printing. plan compile has checked that it writes only working files',
      functions: linked.filter(({ name }) => !core.has(name)),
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
