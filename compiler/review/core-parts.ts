// Collects the core of a bundle for the audit: each function once, in the order in which a recovery first calls it.

import { analyzeScript } from '../emit/core.ts';
import { removeFunctions, splitScript } from '../emit/parts.ts';
import {
  entryPoints,
  findFunctionsOnUsualPath,
  listExpectedConditions,
} from '../emit/usual-path.ts';
import type { Role } from '../plan/ir.ts';
import { getScriptRole } from '../plan/jobs.ts';
import { isUsualKind } from './portions.ts';
import type { ScriptKind } from './reading-list.ts';
import { countLines } from './sections.ts';
import type { ChangeSummary } from './summary.ts';

export interface CoreFunction {
  readonly name: string;
  readonly text: string;
  /** The first script that calls the function. */
  readonly path: string;
  /** Whether that script defines the function itself. Another script may then have a different one of that name. */
  readonly isOwn: boolean;
}

export interface CorePart {
  readonly title: string;
  readonly functions: readonly CoreFunction[];
  readonly lines: number;
}

/** Returns a name for the function that is unique in the audit. */
export function getCoreAnchor({ name, path, isOwn }: CoreFunction): string {
  return isOwn ? `${path}/${name}` : name;
}

const quorumRoles: readonly Role[] = ['check', 'prepare', 'restore', 'rewrite', 'start'];

/** Returns the core in four parts, of which the first three are the usual recovery. */
export function divideCore(
  kinds: readonly ScriptKind[],
  summary: ChangeSummary,
): readonly CorePart[] {
  const usualKinds = kinds.filter((kind) => isUsualKind(kind, summary));
  const expected = usualKinds.flatMap(({ text }) => listExpectedConditions(splitScript(text).main));
  const scripts = new Map(kinds.map((kind) => [kind, readCore(kind, expected)]));
  const listUsual = (selected: readonly ScriptKind[]) =>
    selected.flatMap((kind) => scripts.get(kind)?.usual ?? []);
  const findKinds = (roles: readonly Role[]) =>
    roles.flatMap((role) =>
      usualKinds.filter(({ paths: [path = ''] }) => getScriptRole(path) === role),
    );

  const shown = new Set<string>();
  return Object.entries({
    'Restoring quorum': listUsual(findKinds(quorumRoles)),
    Promotion: listUsual(findKinds(['promote'])),
    'The rest of the usual recovery': listUsual(usualKinds),
    'Rarer paths and other scripts': [...scripts.values()].flatMap(({ usual, all }) => [
      ...usual,
      ...all,
    ]),
  }).map(([title, candidates]) => {
    const functions = candidates.filter(({ text }) => !shown.has(text) && shown.add(text));
    return {
      title,
      functions,
      lines: functions.reduce((sum, { text }) => sum + countLines(text), 0),
    };
  });
}

/** Returns all the functions of a script's core, and those on its usual path in the order of their first call. */
function readCore({ paths: [path = ''], text: script }: ScriptKind, expected: readonly string[]) {
  const { ownCode, own, linked, definitions, core } = analyzeScript(script);
  const shared = new Set(linked.flatMap(({ name, module }) => (module === '' ? [] : name)));
  const texts = new Map(definitions.map(({ name, text }) => [name, text]));
  const usual = findFunctionsOnUsualPath(
    entryPoints + removeFunctions(ownCode, own),
    texts,
    expected,
  );
  const select = (names: Iterable<string>): readonly CoreFunction[] =>
    [...names]
      .filter((name) => core.has(name))
      .map((name) => ({ name, text: texts.get(name) ?? '', path, isOwn: !shared.has(name) }));
  return { usual: select(usual), all: select(texts.keys()) };
}
