// Two sides -> what differs between them: values, scripts, and in scripts functions and lines.

import { type ScriptParts, splitScript, summarizeScript } from '../emit/parts.ts';
import { sha256 } from '../util/sha256.ts';
import type { DiffInput } from './diff-input.ts';
import { changedValues, type ValueChange } from './values.ts';

/** How a value shows in the scripts. */
export interface ValueDifference extends ValueChange {
  readonly scripts: readonly string[];
  /** Names of the values in the scripts that contain it. */
  readonly values: readonly string[];
  /** The commands that contain it, by their first words. */
  readonly commands: readonly string[];
  /** Other places: header, guards, last lines. */
  readonly also: readonly string[];
}

/** Something in scripts that was added, removed or changed. */
export interface Change {
  readonly what: 'added' | 'removed' | 'changed';
  readonly name: string;
  readonly scripts: readonly string[];
  readonly before: string | null;
  readonly after: string | null;
}

/** All differences. */
export interface Difference {
  readonly same: boolean;
  /** The hosts whose scripts are not compared, because one side is an archive for another host. */
  readonly absent: readonly string[];
  readonly values: readonly ValueDifference[];
  readonly scripts: readonly Change[];
  readonly steps: readonly Change[];
  readonly guards: readonly Change[];
  /** Of the scripts, and explained by no value of the plan. */
  readonly scriptValues: readonly Change[];
  readonly commands: readonly Change[];
  readonly functions: readonly Change[];
  /** Other lines of scripts: header, comments, frame. */
  readonly lines: readonly Change[];
  readonly files: readonly Change[];
}

type Part = 'scripts' | 'steps' | 'guards' | 'scriptValues' | 'commands' | 'functions' | 'lines';

/** Something in one script that differs. */
interface ScriptEdit {
  readonly part: Part;
  readonly name: string;
  readonly before: string | null;
  readonly after: string | null;
}

/** Compares two sides. */
export function diffBundles(old: DiffInput, now: DiffInput): Difference {
  const values = planChanges(old, now).map((change) => {
    const places = { scripts: new Set<string>(), values: new Set<string>() };
    return { change, ...places, commands: new Set<string>(), also: new Set<string>() };
  });
  const found = new Map<string, ScriptEdit & { readonly scripts: string[] }>();
  const absent = new Set([...old.absent, ...now.absent]);
  const textOf = ({ scripts, hosts }: DiffInput, path: string) =>
    absent.has(hosts.get(path) ?? '') ? null : (scripts.get(path)?.() ?? null);
  for (const path of union(old.scripts, now.scripts)) {
    for (const edit of diffScript(path, textOf(old, path), textOf(now, path))) {
      const owners = values.filter(({ change }) => explains(change, edit));
      for (const owner of owners) {
        owner.scripts.add(path);
        if (edit.part === 'scriptValues') owner.values.add(edit.name);
        else if (edit.part === 'commands') owner.commands.add(edit.name);
        else owner.also.add(edit.name);
      }
      if (owners.length > 0) continue;
      const key = JSON.stringify(edit);
      const known = found.get(key) ?? { ...edit, scripts: [] };
      found.set(key, known);
      known.scripts.push(path);
    }
  }
  const changesOf = (part: Part) =>
    [...found.values()]
      .filter((edit) => edit.part === part)
      .map(({ name, scripts, before, after }) => change({ name, scripts, before, after }));
  const difference = {
    values: values.map(({ change: value, ...places }) => ({
      ...value,
      scripts: [...places.scripts].sort(),
      values: [...places.values].sort(),
      commands: [...places.commands].sort(),
      also: [...places.also].sort(),
    })),
    scripts: changesOf('scripts'),
    steps: changesOf('steps'),
    guards: changesOf('guards'),
    scriptValues: changesOf('scriptValues'),
    commands: changesOf('commands'),
    functions: changesOf('functions'),
    lines: changesOf('lines'),
    files: fileChanges(old, now),
  };
  const same = Object.values(difference).every((list) => list.length === 0);
  return { same, absent: [...absent], ...difference };
}

function change(given: Omit<Change, 'what'>): Change {
  const what = given.before === null ? 'added' : given.after === null ? 'removed' : 'changed';
  return { what, ...given };
}

function planChanges(old: DiffInput, now: DiffInput): readonly ValueChange[] {
  const there = (plan: unknown) => (plan === undefined ? null : 'there');
  const changes = union(old.plans, now.plans).flatMap((folder) => {
    const [before, after] = [old.plans.get(folder), now.plans.get(folder)];
    return before === undefined || after === undefined
      ? [{ name: `plan ${folder}plan.json`, before: there(before), after: there(after) }]
      : changedValues(before, after);
  });
  // Before an incident, each plan has the same change.
  return [...new Map(changes.map((each) => [JSON.stringify(each), each])).values()];
}

function fileChanges(old: DiffInput, now: DiffInput): readonly Change[] {
  const { files: before } = old;
  const { files: after } = now;
  if (before === null || after === null) return [];
  return union(before, after)
    .filter((path) => before.get(path) !== after.get(path))
    .map((name) => {
      const texts = { before: before.get(name) ?? null, after: after.get(name) ?? null };
      return change({ name, scripts: [], ...texts });
    });
}

function union(a: ReadonlyMap<string, unknown>, b: ReadonlyMap<string, unknown>) {
  return [...new Set([...a.keys(), ...b.keys()])].sort();
}

/** Whether a changed value of the plan is what changed there. */
function explains({ before, after }: ValueChange, edit: ScriptEdit): boolean {
  if (before === null || after === null || edit.before === null || edit.after === null) {
    return false;
  }
  // A short number is in many texts: it must be all that differs.
  if (/^(\d{1,5}|true|false|none)$/u.test(before)) {
    return edit.before.replace(valuePattern(before), () => after) === edit.after;
  }
  return valuePattern(before).test(edit.before) && valuePattern(after).test(edit.after);
}

const words = new Map<string, RegExp>();

/** Finds a value, and not a longer one that begins or ends with it. */
function valuePattern(value: string): RegExp {
  const known = words.get(value);
  if (known !== undefined) return known;
  const literal = value.replace(/[\\^$.*+?()[\]{}|]/gu, '\\$&');
  const pattern = new RegExp(`(?<![A-Za-z0-9]|[0-9]\\.)${literal}(?![A-Za-z0-9]|\\.[0-9])`, 'u');
  words.set(value, pattern);
  return pattern;
}

/** Where two scripts of one path differ. */
function diffScript(path: string, old: string | null, now: string | null): readonly ScriptEdit[] {
  if (old === now) return [];
  if (old === null || now === null) {
    const titleOf = (text: string | null) => (text === null ? null : summarizeScript(text).title);
    return [{ part: 'scripts', name: path, before: titleOf(old), after: titleOf(now) }];
  }
  const [before, after] = [splitScript(old), splitScript(now)];
  const [functions, others] = [functionsOf(before), functionsOf(after)];
  // Scripts of two releases have nothing in common, and a list of all their lines helps nobody.
  if (![...functions].some(([name, text]) => others.get(name) === text)) {
    const forms = { before: 'the form of one release', after: 'the form of the other' };
    return [{ part: 'lines', name: 'all lines', ...forms }];
  }
  const [lines, newLines] = [classifyLines(before.page), classifyLines(after.page)];
  return [
    ...(Object.keys(lines) as (keyof LinesByPart)[]).flatMap((part) =>
      diffLines(part, lines[part], newLines[part]),
    ),
    ...union(functions, others).flatMap((name): readonly ScriptEdit[] => {
      const [a, b] = [functions.get(name), others.get(name)];
      const digests = { before: a ? sha256(a) : null, after: b ? sha256(b) : null };
      return a === b ? [] : [{ part: 'functions', name, ...digests }];
    }),
  ];
}

/** The functions of a script by name, and its frame. */
function functionsOf({ functions, frame }: ScriptParts): ReadonlyMap<string, string> {
  return new Map([['frame', frame], ...functions.map(({ name, text }) => [name, text] as const)]);
}

type LinesByPart = Record<
  'lines' | 'scriptValues' | 'guards' | 'steps' | 'commands',
  readonly string[]
>;

/** The lines of a page by what they are. A line that ends in a backslash goes on in the next. */
function classifyLines(page: string): LinesByPart {
  const lines: Record<keyof LinesByPart, string[]> = {
    ...{ lines: [], scriptValues: [], guards: [], steps: [], commands: [] },
  };
  let part: keyof LinesByPart = 'lines';
  const joined = page.replace(/ \\\n\s*/gu, ' ').replace(/=\(\n([\s\S]*?)\n\)/gu, (list) => {
    return list.replace(/\s+/gu, ' ');
  });
  for (const line of joined.split('\n')) {
    const text = line.trim();
    if (/^(?:prove|guards)\(\)/u.test(line)) part = 'guards';
    else if (/^(?:change|commands)\(\)/u.test(line)) part = 'commands';
    else if (line === '}') part = 'lines';
    else if (/^readonly /u.test(line)) lines.scriptValues.push(text);
    else if (/^(?:step|begin) /u.test(text)) lines.steps.push(text);
    else if (text !== '') lines[part].push(text);
  }
  return lines;
}

function diffLines(part: keyof LinesByPart, old: readonly string[], now: readonly string[]) {
  const removed = old.filter((line) => !now.includes(line));
  const added = now.filter((line) => !old.includes(line));
  const edit = (before: string | null, after: string | null): ScriptEdit => {
    return { part, name: nameOf(part, before ?? after ?? ''), before, after };
  };
  if (removed.length + added.length === 0) {
    return old.join('\n') === now.join('\n')
      ? []
      : [{ part, name: 'order', before: old.join('; '), after: now.join('; ') }];
  }
  // If lines were added or removed, places say nothing about which belongs to which.
  return removed.length === added.length
    ? removed.map((line, at) => edit(line, added[at] ?? null))
    : [...removed.map((line) => edit(line, null)), ...added.map((line) => edit(null, line))];
}

/** `OTHERS` of a value, the function of a guard or command, and what other lines are. */
function nameOf(part: keyof LinesByPart, line: string): string {
  if (part === 'lines') return 'comment';
  if (part === 'scriptValues') return /([A-Z_]+)=/u.exec(line)?.[1] ?? line;
  if (part === 'steps') return line.replace(/^\w+ /u, '');
  return line.replace(/^run /u, '').split(' ')[0] ?? '';
}
