// Compares two bundles. Where possible, each difference in a script is traced to the changed value in plan.json that
// caused it.

import { parseOldScriptName } from '../earlier/names.ts';
import { isPlan3Script, listPlan3Steps } from '../earlier/plan3.ts';
import { earlierPreflightNames } from '../earlier/scripts.ts';
import { removeChangeList } from '../emit/changes/list.ts';
import {
  extractFunctions,
  runtimeName,
  type ScriptParts,
  splitScript,
  summarizeScript,
} from '../emit/parts.ts';
import { quotedValue } from '../emit/templates.ts';
import { sha256 } from '../io/sha256.ts';
import { getScriptHost, getScriptPath } from '../plan/jobs.ts';
import { compareText } from '../text/characters.ts';
import { findCommandName } from './commands.ts';
import { diffChangeLists } from './diff-changes.ts';
import type { DiffInput } from './diff-input.ts';
import { findNewChanges, type NewChange } from './new-changes.ts';
import { hostPresence, listChangedValues, type ValueChange } from './values.ts';

/** A value in plan.json that has changed, and the places in the scripts where it appears. */
export interface ValueDifference extends ValueChange {
  readonly scripts: readonly string[];
  /** The names of the bash constants that contain the changed value. */
  readonly values: readonly string[];
  /** The functions and programs that receive the value as an argument. */
  readonly commands: readonly string[];
  /** Any other parts of a script that contain the changed value, such as its header or its preflight checks. */
  readonly also: readonly string[];
}

/** An item that was added, removed or changed, such as a step or a function, with the scripts that it affects. */
export interface Change {
  readonly what: 'added' | 'removed' | 'changed';
  readonly name: string;
  readonly scripts: readonly string[];
  readonly before: string | null;
  readonly after: string | null;
}

/** All differences between two bundles. */
export interface Difference {
  readonly same: boolean;
  /**
   * The hosts whose scripts cannot be compared, because one of the two bundles lacks them. That happens if a bundle was
   * unpacked from the archive for a single host.
   */
  readonly absent: readonly string[];
  /**
   * What the new bundle's scripts can change on a host, but the old bundle's could not. Empty if the old scripts do not
   * list their changes.
   */
  readonly newChanges: readonly NewChange[];
  /** The differences between the scripts' lists of declared changes. */
  readonly changes: readonly Change[];
  /**
   * The scripts whose lists of changes cannot be compared, because one version is from a release that wrote no such
   * list.
   */
  readonly unlisted: readonly string[];
  readonly values: readonly ValueDifference[];
  readonly scripts: readonly Change[];
  /** The scripts that have been renamed since an earlier release, with their old and new paths. */
  readonly renamed: readonly Change[];
  readonly steps: readonly Change[];
  readonly guards: readonly Change[];
  /** The constants in scripts that have changed without a matching change in plan.json. */
  readonly scriptValues: readonly Change[];
  readonly commands: readonly Change[];
  readonly functions: readonly Change[];
  /** Changes to headers and comments. */
  readonly lines: readonly Change[];
  readonly files: readonly Change[];
}

type Part =
  'changes' | 'scripts' | 'steps' | 'guards' | 'scriptValues' | 'commands' | 'functions' | 'lines';

/** One difference between the old and the new version of a script. */
interface ScriptEdit {
  readonly part: Part;
  readonly name: string;
  readonly before: string | null;
  readonly after: string | null;
}

/** Compares the old bundle with the new one. */
export function diffBundles(old: DiffInput, now: DiffInput): Difference {
  const values = listChangedValues(old.plan, now.plan).map((change) => {
    const places = { scripts: new Set<string>(), values: new Set<string>() };
    return { change, ...places, commands: new Set<string>(), also: new Set<string>() };
  });
  const found = new Map<string, ScriptEdit & { readonly scripts: string[] }>();
  const absent = new Set([...old.absent, ...now.absent]);
  const readScriptText = ({ scripts }: DiffInput, path: string) =>
    absent.has(getScriptHost(path) ?? parseOldScriptName(path)?.host ?? '')
      ? null
      : (scripts.get(path)?.() ?? null);
  const pairs = pairOldAndNewScripts(old, now);
  const renamed = pairs.filter(({ oldPath, path }) => oldPath !== path);
  const unlisted: string[] = [];
  for (const { oldPath, path } of pairs) {
    const edits = diffScript(path, readScriptText(old, oldPath), readScriptText(now, path));
    if (!edits.hasLists) unlisted.push(path);
    for (const edit of edits.all) {
      const owners =
        edit.part === 'changes' ? [] : values.filter(({ change }) => isCauseOfEdit(change, edit));
      for (const owner of owners) {
        owner.scripts.add(path);
        if (edit.part === 'scriptValues') owner.values.add(edit.name);
        else if (edit.part === 'commands' || edit.part === 'steps') owner.commands.add(edit.name);
        else owner.also.add(edit.name);
      }
      if (owners.length > 0) continue;
      const key = JSON.stringify(edit);
      const known = found.get(key) ?? { ...edit, scripts: [] };
      found.set(key, known);
      known.scripts.push(path);
    }
  }
  const listChangesIn = (part: Part) =>
    [...found.values()]
      .filter((edit) => edit.part === part)
      .map(({ name, scripts, before, after }) =>
        labelAsAddedRemovedOrChanged({ name, scripts, before, after }),
      );
  const difference = {
    changes: listChangesIn('changes'),
    values: values.map(({ change: value, ...places }) => ({
      ...value,
      scripts: [...places.scripts].sort(),
      values: [...places.values].sort(),
      commands: [...places.commands].sort(),
      also: [...places.also].sort(),
    })),
    scripts: listChangesIn('scripts'),
    renamed: renamed.map(({ oldPath, path }) =>
      labelAsAddedRemovedOrChanged({ name: path, scripts: [path], before: oldPath, after: path }),
    ),
    steps: listChangesIn('steps'),
    guards: listChangesIn('guards'),
    scriptValues: listChangesIn('scriptValues'),
    commands: listChangesIn('commands'),
    functions: listChangesIn('functions'),
    lines: listChangesIn('lines'),
    files: diffNonScriptFiles(old, now),
  };
  const same = Object.values(difference).every((list) => list.length === 0);
  function* readScripts(side: DiffInput) {
    for (const path of side.scripts.keys()) yield [path, readScriptText(side, path) ?? ''] as const;
  }
  const mayHaveNewChanges =
    unlisted.length === 0 && difference.changes.some(({ what }) => what === 'added');
  const newChanges = mayHaveNewChanges
    ? findNewChanges(readScripts(old), readScripts(now), createValueUpdater(difference.values))
    : [];
  return { same, absent: [...absent], unlisted, newChanges, ...difference };
}

/**
 * Returns a function that predicts how a text from the old bundle reads in the new one. It replaces the old values from
 * plan.json with the new values. It returns several candidates, with each replacement either made or skipped, because
 * a value such as a port may have changed on only some hosts.
 */
function createValueUpdater(values: readonly ValueChange[]) {
  return (text: string): readonly string[] => {
    const forms = new Set([text]);
    for (const { before, after } of values) {
      if (before === null || after === null) continue;
      const pattern = new RegExp(getWholeValuePattern(before), 'gu');
      for (const form of [...forms]) forms.add(form.replace(pattern, () => after));
    }
    return [...forms];
  };
}

interface ScriptPair {
  readonly oldPath: string;
  readonly path: string;
}

/**
 * Pairs each script in the new bundle with the same script in the old bundle, even if a release has renamed it. A
 * script that only one bundle has is paired with its own path.
 */
function pairOldAndNewScripts(old: DiffInput, now: DiffInput): readonly ScriptPair[] {
  const predecessors = new Map<string, string>();
  for (const path of old.scripts.keys()) {
    const earlier = parseOldScriptName(path);
    const successor = earlier && getScriptPath(earlier.role, earlier.host);
    if (successor !== undefined && !predecessors.has(successor)) predecessors.set(successor, path);
  }
  const pairs = [...now.scripts.keys()].map((path) => ({
    oldPath: predecessors.get(path) ?? path,
    path,
  }));
  const paired = new Set(pairs.map(({ oldPath }) => oldPath));
  const removed = [...old.scripts.keys()]
    .filter((path) => !paired.has(path))
    .map((path) => ({ oldPath: path, path }));
  return [...pairs, ...removed].sort((a, b) => compareText(a.path, b.path));
}

function labelAsAddedRemovedOrChanged(given: Omit<Change, 'what'>): Change {
  const what = given.before === null ? 'added' : given.after === null ? 'removed' : 'changed';
  return { what, ...given };
}

function diffNonScriptFiles(old: DiffInput, now: DiffInput): readonly Change[] {
  const { files: before } = old;
  const { files: after } = now;
  if (before === null || after === null) return [];
  return listKeysOfBoth(before, after)
    .filter((path) => !old.omitted.has(path) && !now.omitted.has(path))
    .filter((path) => before.get(path) !== after.get(path))
    .map((name) => {
      const texts = { before: before.get(name) ?? null, after: after.get(name) ?? null };
      return labelAsAddedRemovedOrChanged({ name, scripts: [], ...texts });
    });
}

/** Lists the keys that are in at least one of the two maps, sorted. */
function listKeysOfBoth(a: ReadonlyMap<string, unknown>, b: ReadonlyMap<string, unknown>) {
  return [...new Set([...a.keys(), ...b.keys()])].sort();
}

/** Whether a changed value in plan.json accounts for this difference in a script. */
function isCauseOfEdit({ name, before, after }: ValueChange, edit: ScriptEdit): boolean {
  if (edit.before === null || edit.after === null) return false;
  // An added or removed host explains an edit of a bash array, if only that host's entry has appeared or disappeared.
  if (before === null || after === null) {
    const [shorter, longer] =
      before === null ? [edit.before, edit.after] : [edit.after, edit.before];
    return (
      (before ?? after) === hostPresence &&
      edit.part === 'scriptValues' &&
      differsOnlyByHostEntry(name, shorter, longer)
    );
  }
  // A short value, such as 5 or true, can occur in a line by coincidence. So the value counts as the cause only if
  // nothing else in the line has changed.
  if (/^(\d{1,5}|true|false|none)$/u.test(before)) {
    return edit.before.replace(getWholeValuePattern(before), () => after) === edit.after;
  }
  return (
    getWholeValuePattern(before).test(edit.before) && getWholeValuePattern(after).test(edit.after)
  );
}

/** Whether the bash array `longer` equals the array `shorter` plus an entry for the given host. */
function differsOnlyByHostEntry(host: string, shorter: string, longer: string): boolean {
  const normalize = (table: string) => table.replace(/(?<=\() +| +(?=\))| (?= )/gu, '');
  const entry = new RegExp(`\\['${host}'\\]=${quotedValue.source}|(?<=[( ])'${host}'`, 'u');
  return normalize(longer.replace(entry, '')) === normalize(shorter);
}

const words = new Map<string, RegExp>();

/** Returns a regular expression that matches `value` as a whole, and never as part of a longer word or address. */
function getWholeValuePattern(value: string): RegExp {
  const known = words.get(value);
  if (known !== undefined) return known;
  const literal = RegExp.escape(value);
  const pattern = new RegExp(`(?<![A-Za-z0-9]|[0-9]\\.)${literal}(?![A-Za-z0-9]|\\.[0-9])`, 'u');
  words.set(value, pattern);
  return pattern;
}

/**
 * Lists the differences between the old and the new version of a script. Null stands for a version that does not exist.
 */
function diffScript(path: string, old: string | null, now: string | null) {
  if (old === now) return { hasLists: true, all: [] };
  const listEdits = diffChangeLists(old, now);
  const changes = (listEdits ?? []).map((edit): ScriptEdit => ({ part: 'changes', ...edit }));
  return { hasLists: listEdits !== null, all: [...changes, ...diffCode(path, old, now)] };
}

function diffCode(path: string, old: string | null, now: string | null): readonly ScriptEdit[] {
  if (old === null || now === null) {
    const readTitle = (text: string | null) => (text === null ? null : summarizeScript(text).title);
    return [{ part: 'scripts', name: path, before: readTitle(old), after: readTitle(now) }];
  }
  const [before, after] = [splitScript(old), splitScript(now)];
  const [functions, others] = [indexFunctions(before), indexFunctions(after)];
  const functionEdits = listKeysOfBoth(functions, others).flatMap((name): readonly ScriptEdit[] => {
    const [a, b] = [functions.get(name), others.get(name)];
    return a === b
      ? []
      : [{ part: 'functions', name, before: a ? sha256(a) : null, after: b ? sha256(b) : null }];
  });
  // If two releases lay the script out differently, every line differs. Report that once instead of listing the lines.
  const [oldMarker, newMarker] = [before, after].map(({ runtime }) => /\w+/u.exec(runtime)?.[0]);
  if (oldMarker !== newMarker) {
    return [
      ...functionEdits,
      {
        part: 'lines',
        name: 'all lines',
        before: 'the old script format',
        after: 'the new script format',
      },
    ];
  }
  const [lines, newLines] = [classifyLines(before.main), classifyLines(after.main)];
  const parts = ['lines', 'scriptValues', 'guards', 'steps', 'commands'] as const;
  return [
    ...parts.flatMap((part) => diffLines(part, lines[part], newLines[part])),
    ...functionEdits,
  ];
}

/**
 * Maps the name of each function in a script to its code. That includes the functions of the runtime, the framework
 * code that the scripts share. One more entry holds the runtime's entire text.
 */
function indexFunctions({ functions, runtime }: ScriptParts): ReadonlyMap<string, string> {
  const byName = new Map([[runtimeName, runtime]]);
  for (const { name, text } of [...functions, ...extractFunctions(runtime).functions]) {
    byName.set(name, (byName.get(name) ?? '') + text);
  }
  return byName;
}

interface NamedLine {
  readonly name: string;
  readonly text: string;
}

type LinesByPart = Record<Exclude<Part, 'changes' | 'scripts' | 'functions'>, NamedLine[]>;

/**
 * Sorts the lines of a script's own code into constants, preflight checks, steps, commands and other lines. Continued
 * lines are joined first. Each line is labelled with the constant or command on it.
 */
function classifyLines(main: string): LinesByPart {
  const lines: LinesByPart = { lines: [], scriptValues: [], guards: [], steps: [], commands: [] };
  const joined = removeChangeList(main)
    // Ignore PLAN_FAMILY. This digest changes with almost any edit of the inventory, and would make every script look
    // changed.
    .replace(/^readonly PLAN_FAMILY='[0-9a-f]{8}'$/mu, '')
    .replace(/ \\\n\s*(?:# +)?/gu, ' ')
    .replace(/=\(\n[\s\S]*?\n\)/gu, (list) => list.replace(/\s+/gu, ' '));
  const plan3Steps = isPlan3Script(main) ? listPlan3Steps(joined) : [];
  let scope: string | null = null;
  for (const line of joined.split('\n')) {
    const text = line.trim();
    if (text === '') continue;
    scope = /^(\w+)\(\)/u.exec(line)?.[1] ?? scope;
    const constant = /^(?:readonly|declare) (?:-\w+ )?(\w+)/u.exec(line)?.[1];
    const plan3Step = plan3Steps.find((step) => step.lines.includes(text.slice(2)));
    if (constant !== undefined) lines.scriptValues.push({ name: constant, text });
    else if (plan3Step !== undefined)
      lines.commands.push({ name: plan3Step.name, text: text.slice(2) });
    else if (text.startsWith('#')) lines.lines.push({ name: 'comment', text });
    else if (scope === null) lines.lines.push({ name: 'header', text });
    else lines[classifyLine(scope, text)].push({ name: findCommandName(text) ?? scope, text });
    if (line === '}') scope = null;
  }
  return lines;
}

/** Says whether a line is a preflight check, a step or another command. `scope` is the function that contains it. */
function classifyLine(scope: string, line: string): keyof LinesByPart {
  if (['preflight', ...earlierPreflightNames].includes(scope)) return 'guards';
  return /^(?:step|begin) /u.test(line) ? 'steps' : 'commands';
}

function diffLines(
  part: keyof LinesByPart,
  oldLines: readonly NamedLine[],
  newLines: readonly NamedLine[],
) {
  const names = new Map([...oldLines, ...newLines].map(({ name, text }) => [text, name]));
  const old = oldLines.map(({ text }) => text);
  const now = newLines.map(({ text }) => text);
  const removed = old.filter((line) => !now.includes(line));
  const added = now.filter((line) => !old.includes(line));
  const edit = (before: string | null, after: string | null): ScriptEdit => {
    return { part, name: names.get(before ?? after ?? '') ?? '', before, after };
  };
  if (removed.length + added.length === 0) {
    return old.join('\n') === now.join('\n')
      ? []
      : [{ part, name: 'order', before: old.join('; '), after: now.join('; ') }];
  }
  // Removed and added lines can be paired by position only if there are equally many of each.
  return removed.length === added.length
    ? removed.map((line, at) => edit(line, added[at] ?? null))
    : [...removed.map((line) => edit(line, null)), ...added.map((line) => edit(null, line))];
}
