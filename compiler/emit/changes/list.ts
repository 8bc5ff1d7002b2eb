// Formats the changes that a script can make, in two forms: a table for its dry run, and a list for its header.
// `plan review` reads the changes from the header, and so also works on bundles of other releases.

import { upgradeChangeList } from '../../earlier/scripts.ts';

export interface Condition {
  readonly text: string;
  /** True if the condition comes from a `# Rarely:` comment, and so is false in a typical recovery. */
  readonly isRare: boolean;
  /** The option that has to be given, if that is the condition. A dry run leaves the change out without it. */
  readonly flag?: string;
}

export interface DeclaredChange {
  /**
   * The command, with the inventory's values filled in. `$name` and `<name>` stand for values that are known only at
   * run time.
   */
  readonly command: string;
  readonly note: string;
  readonly isIrreversible: boolean;
  /**
   * Where the change is declared, as `FUNCTION:LINE`. LINE counts from the start of the function's comment, so edits to
   * other functions do not affect it.
   */
  readonly place: string;
  /**
   * The step of the script that makes this change: the name of its bash function, and the conditions for running it.
   */
  readonly step: { readonly name: string; readonly conditions: readonly Condition[] };
  /** The further conditions that must hold, once the step is running, for this change to be made. */
  readonly conditions: readonly Condition[];
}

export interface Change extends DeclaredChange {
  /** The line of the script on which a comment declares this change. */
  readonly line: number;
}

/** Whether a change depends on a `# Rarely:` condition, so that a typical recovery does not make it. */
export function isRare({ step, conditions }: DeclaredChange): boolean {
  return [...step.conditions, ...conditions].some((condition) => condition.isRare);
}

/**
 * Describes a script's irreversible changes, for the line "Cannot be undone:" in its header. Returns an empty string if
 * every change can be undone.
 */
export function describeIrreversible(changes: readonly DeclaredChange[]): string {
  const irreversible = changes.filter(({ isIrreversible }) => isIrreversible);
  const usual = irreversible
    .filter((change) => !isRare(change))
    .map(({ command, note, step, conditions }) => {
      const condition = [...step.conditions, ...conditions].map(({ text }) => text).join(', and ');
      return `${command}${note && ` (${note})`}${condition && `, if ${condition}`}`;
    });
  const rare = irreversible.some(isRare)
    ? ['on rarer paths, the changes that its header marks with "!"']
    : [];
  return irreversible.length === 0 ? '' : `${[...new Set(usual), ...rare].join('; ')}.`;
}

/**
 * Groups the changes by step, and leaves out duplicates. If a script calls the same step under different conditions,
 * each call gets its own group.
 */
function groupByStep(changes: readonly DeclaredChange[]) {
  const steps = new Map<string, readonly DeclaredChange[]>();
  for (const change of changes) {
    const heading = `${change.step.name}:${formatConditions(change.step.conditions)}`;
    const listed = steps.get(heading) ?? [];
    if (!listed.some((other) => isSecondChangeRedundant(other, change)))
      steps.set(heading, [...listed, change]);
  }
  return [...steps];
}

function formatChange({ command, note, isIrreversible, conditions }: DeclaredChange): string {
  return `${isIrreversible ? '!' : ' '} ${command}${note && `  (${note})`}${formatConditions(conditions)}`;
}

/** Formats the list of changes for a script's header: the usual changes by step, and then the rare ones. */
export function formatChangeList(changes: readonly DeclaredChange[]): string {
  const steps = groupByStep(changes);
  if (steps.length === 0) return '#   none';
  const formatEntry = (change: DeclaredChange) => `#     ${formatChange(change)}  @${change.place}`;
  const formatSteps = (isWanted: (change: DeclaredChange) => boolean) =>
    steps.flatMap(([heading, listed]) =>
      listed.some(isWanted) ? [`#   ${heading}`, ...listed.filter(isWanted).map(formatEntry)] : [],
    );
  const usual = formatSteps((change) => !isRare(change));
  const rare = formatSteps(isRare);
  return [...usual, ...(rare.length > 0 ? ['#   ONLY ON RARER PATHS', ...rare] : [])].join('\n');
}

/**
 * Returns the rows of the bash array CHANGES, which show_planned_changes prints in a dry run. A row has four fields:
 * the step, any required option, the step's conditions, and the change. A variable is written as %{NAME}, which needs
 * no escaping in bash.
 */
export function formatChangeTable(changes: readonly DeclaredChange[]): readonly string[] {
  const listed = groupByStep(changes).flatMap(([, each]) => each);
  const rows = [...listed.filter((change) => !isRare(change)), ...listed.filter(isRare)].map(
    (change) => {
      const { step, conditions } = change;
      const [flag] = conditions.flatMap((condition) => condition.flag ?? []);
      return [step.name, flag, formatConditions(step.conditions), formatChange(change)]
        .join('|')
        .replace(/\$([A-Za-z_]+)/gu, '%{$1}')
        .replace(/\$\{([A-Z_]+_OF\[[^\]]+\])\}/gu, '%{$1}');
    },
  );
  return [...new Set(rows)];
}

/**
 * Whether the change `other` can be left out of the list, because `listed` already covers it. Both must be the same
 * command, declared at the same place. Every condition of `listed` must also be a condition of `other`.
 */
function isSecondChangeRedundant(listed: DeclaredChange, other: DeclaredChange): boolean {
  const isShared = ({ text }: Condition) => other.conditions.some((each) => each.text === text);
  return listed.place === other.place && listed.command === other.command
    ? listed.conditions.every(isShared)
    : false;
}

function formatConditions(conditions: readonly Condition[]): string {
  return conditions.map(({ text, isRare }) => `  [${isRare ? 'rarely, ' : ''}if ${text}]`).join('');
}

const conditionsPart = String.raw`((?: {2}\[(?:rarely, )?if [^\]]*\])*)`;
const headingLine = new RegExp(`^# {3}([a-z_]+):${conditionsPart}$`, 'u');
const entryLine = new RegExp(
  String.raw`^# {5}([! ]) (.*?)(?: {2}\(([^()]*)\))?${conditionsPart}(?: {2}@(\w+:\d+))?$`,
  'u',
);

/**
 * Parses the list of changes in a script's header. Returns undefined if there is no list, as in scripts of early
 * releases.
 */
export function readChangeList(script: string): readonly Change[] | undefined {
  const header = script.slice(0, script.indexOf('\n\n'));
  const start = header.indexOf('\n# Changes, by step');
  if (start < 0) return undefined;
  const locate = createLineNumberFinder(script);
  const changes: Change[] = [];
  let step: Change['step'] = { name: '', conditions: [] };
  for (const text of upgradeChangeList(header.slice(start)).split('\n')) {
    const [, name, stepConditions = ''] = headingLine.exec(text) ?? [];
    if (name !== undefined) step = { name, conditions: readConditions(stepConditions) };
    const [, mark, command, note = '', conditions = '', place = ''] = entryLine.exec(text) ?? [];
    if (command === undefined) continue;
    changes.push({
      command,
      note,
      isIrreversible: mark === '!',
      place,
      line: locate(place),
      step,
      conditions: readConditions(conditions),
    });
  }
  return changes;
}

/**
 * Returns a function that converts `FUNCTION:LINE` into a line number of the script. An unknown function gives 0. The
 * special form `script:LINE` counts from the top of the script.
 */
export function createLineNumberFinder(script: string): (place: string) => number {
  const linesBefore = new Map([['script', 0]]);
  let commentStart = 0;
  for (const [index, line] of script.split('\n').entries()) {
    if (line.startsWith('#')) continue;
    const name = /^\w+(?=\(\) )/u.exec(line)?.[0];
    if (name !== undefined) linesBefore.set(name, commentStart);
    commentStart = index + 1;
  }
  return (place) => {
    const [name = '', line] = place.split(':');
    const before = linesBefore.get(name);
    return before === undefined ? 0 : before + Number(line);
  };
}

/** Parses the conditions on a line of a script's list of changes. Each is written `[if ...]` or `[rarely, if ...]`. */
function readConditions(text: string): readonly Condition[] {
  return [...text.matchAll(/\[(rarely, )?if ([^\]]*)\]/gu)].map(([, rarely, condition = '']) => ({
    text: condition,
    isRare: rarely !== undefined,
  }));
}

/** Removes the list of changes from a script's header, but keeps the lines above it that explain its symbols. */
export function removeChangeList(script: string): string {
  return script.replace(/^(# Changes, by step.*\n(?:# \S.*\n)*)(?:# {3}.*\n)+/mu, '$1');
}
