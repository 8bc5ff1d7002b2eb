// The list of changes in the header of a script. The dry run, the review and the tests all read it there.

export interface Condition {
  readonly text: string;
  /** The usual recovery does not meet it. */
  readonly isRare: boolean;
}

export interface Change {
  /** With the inventory's values. `$name` and `<name>` are known only at run time. */
  readonly command: string;
  readonly note: string;
  readonly isIrreversible: boolean;
  /** The line of its declaration in the script. */
  readonly line: number;
  /** The function that the step calls, and the conditions for running the step. */
  readonly step: { readonly name: string; readonly conditions: readonly Condition[] };
  /** The conditions within the step. */
  readonly conditions: readonly Condition[];
}

/** Inserting the list moves the code below it, so the lines are adjusted by its length. */
export function formatChangeList(changes: readonly Change[]): string {
  const steps = new Map<string, readonly Change[]>();
  for (const change of changes) {
    const heading = `#   ${change.step.name}:${formatConditions(change.step.conditions)}`;
    const listed = steps.get(heading) ?? [];
    if (!listed.some((other) => covers(other, change))) steps.set(heading, [...listed, change]);
  }
  if (steps.size === 0) return '#   none';
  const addedLines = steps.size + [...steps.values()].flat().length - 1;
  const formatEntry = ({ command, note, isIrreversible, line, conditions }: Change) =>
    `# ${String(line + addedLines).padStart(7)} ${isIrreversible ? '!' : ' '} ${command}` +
    `${note && `  (${note})`}${formatConditions(conditions)}`;
  return [...steps]
    .flatMap(([heading, listed]) => [heading, ...listed.map(formatEntry)])
    .join('\n');
}

/** Whether a listed change is the same command, and happens whenever the other one does. */
function covers(listed: Change, other: Change): boolean {
  const isShared = ({ text }: Condition) => other.conditions.some((each) => each.text === text);
  return listed.line === other.line && listed.command === other.command
    ? listed.conditions.every(isShared)
    : false;
}

function formatConditions(conditions: readonly Condition[]): string {
  return conditions.map(({ text, isRare }) => `  [${isRare ? 'rarely, ' : ''}if ${text}]`).join('');
}

const conditionsPart = String.raw`((?: {2}\[(?:rarely, )?if [^\]]*\])*)`;
const headingLine = new RegExp(`^# {3}([a-z_]+):${conditionsPart}$`, 'u');
const entryLine = new RegExp(
  String.raw`^# {3,}(\d+) ([! ]) (.*?)(?: {2}\(([^()]*)\))?${conditionsPart}$`,
  'u',
);

/** Returns undefined if the script has no list, like those of earlier releases. */
export function readChangeList(script: string): readonly Change[] | undefined {
  const header = script.slice(0, script.indexOf('\n\n'));
  const start = header.indexOf('\n# Changes, by step');
  if (start < 0) return undefined;
  const changes: Change[] = [];
  let step: Change['step'] = { name: '', conditions: [] };
  for (const text of header.slice(start).split('\n')) {
    const [, name, stepConditions = ''] = headingLine.exec(text) ?? [];
    if (name !== undefined) step = { name, conditions: readConditions(stepConditions) };
    const [, line, mark, command, note = '', conditions = ''] = entryLine.exec(text) ?? [];
    if (command === undefined) continue;
    changes.push({
      command,
      note,
      isIrreversible: mark === '!',
      line: Number(line),
      step,
      conditions: readConditions(conditions),
    });
  }
  return changes;
}

function readConditions(text: string): readonly Condition[] {
  return [...text.matchAll(/\[(rarely, )?if ([^\]]*)\]/gu)].map(([, rarely, condition = '']) => ({
    text: condition,
    isRare: rarely !== undefined,
  }));
}

/** Removes the line numbers, which move with every edit of a shared function. */
export function removeChangeLines(script: string): string {
  return script.replace(/^# {3,}\d+ (?=[! ] )/gmu, '# ');
}

/** Removes the entries and step headings, which is all that follows the legend. */
export function removeChangeList(script: string): string {
  return script.replace(/^(# Changes, by step.*\n(?:# \S.*\n)*)(?:# {3}.*\n)+/mu, '$1');
}
