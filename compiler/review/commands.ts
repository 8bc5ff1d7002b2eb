// Reads the checks, changes and waits of a script from its bash syntax tree.

import { readCalls, unquote } from '../bash/calls.ts';
import { declaresChange } from '../emit/changes/collect.ts';
import { readChangeList } from '../emit/changes/list.ts';
import { memoize } from '../emit/memoize.ts';
import { extractFunctions, getGeneratedSection } from '../emit/parts.ts';

/** A simple command. Its words keep their quotes. */
type Words = readonly string[];

/** Entry points, by their current name and their names in earlier releases. */
export const preflightNames = ['preflight', 'prove', 'guards'];
const applyNames = ['apply', 'change', 'commands'];

/** Lists the commands of each function, including conditional ones. Top-level commands have the key ''. */
function parseCommands(text: string): ReadonlyMap<string, readonly Words[]> {
  return new Map(
    [...readCalls(text)].map(([name, calls]) => [
      name,
      calls.map(({ words }) => words).filter(([program]) => program !== '>'),
    ]),
  );
}

const isChange = ([name]: Words) => name === 'run' || name === 'mutate';

export function analyzeScript(text: string) {
  const functions = parseCommands(text);
  // Follows the calls from the named functions. Any word can be a call, because functions are also passed as arguments.
  const expand = (names: readonly string[], visited = new Set<string>()): readonly Words[] =>
    names.flatMap((name) => {
      if (visited.has(name)) return [];
      visited.add(name);
      return (functions.get(name) ?? []).flatMap((words) => [words, ...expand(words, visited)]);
    });
  const applied = expand(applyNames);
  const changes = applied.filter(isChange);
  // API requests and background programs do not go through `run`, so they are recognized by their `# Change:` comments.
  const declaring = extractFunctions(text)
    .functions.filter(declaresChange)
    .map(({ name }) => name);
  const leadsToChange = (words: Words) =>
    isChange(words) || words.some((word) => declaring.includes(word));
  return {
    guards: preflightNames
      .flatMap((name) => getBodyLines(getGeneratedSection(text), name))
      .filter((line) => !line.startsWith('#')),
    commands: changes.map((words) => words.join(' ')),
    changes: readChangeList(text) ?? [],
    waits: listWaits(text, applied),
    /** The functions that can lead to a change. */
    mutating: new Set(
      [...functions.keys()].filter(
        (name) =>
          declaring.includes(name) ||
          expand([name]).some(leadsToChange) ||
          changes.some(([, command]) => command === name),
      ),
    ),
  };
}

function getBodyLines(text: string, name: string): readonly string[] {
  const [, body = ''] =
    new RegExp(`^${name}\\(\\) \\{\\n([\\s\\S]*?)\\n\\}`, 'mu').exec(text) ?? [];
  return body
    .replace(/ \\\n\s*/gu, ' ')
    .split('\n')
    .flatMap((line) => line.trim() || []);
}

/** For the wait function of each release, the index of the argument that describes what it waits for. */
const waitDescriptions = new Map([
  ['wait_for', 2],
  ['await', 3],
  ['wait_until', 3],
  ['wait_softly', 3],
]);

function listWaits(text: string, commands: readonly Words[]) {
  const deadlines = new Map(
    [...text.matchAll(/^readonly (DEADLINE_[A-Z]+)='?(\d+)/gmu)].map(
      ([, name = '', value = '']) => [name, value],
    ),
  );
  const waits = commands.flatMap((words) => {
    const [by = '', limit] = words;
    const position = waitDescriptions.get(by);
    if (position === undefined) return [];
    const seconds = unquote(limit ?? '').replace(
      /(?:\$\{)?(DEADLINE_[A-Z]+)\}?/gu,
      (all, name: string) => deadlines.get(name) ?? all,
    );
    return [{ by, seconds: `${seconds} s`, until: unquote(words[position] ?? '') }];
  });
  return [
    ...waits,
    ...[...deadlines].map(([by, seconds]) => ({ by, seconds: `${seconds} s`, until: null })),
  ];
}

/** Returns the program or function that a line calls, looking past wrappers, tests and assignments. */
export const findCommandName = memoize((line): string | null => {
  const statement = line.replace(/^(?:if|elif|while|until) (.*); (?:then|do)$/u, '$1');
  const commands = parseCommands(statement).get('') ?? [];
  const words =
    commands.find(isChange) ??
    commands.find(([name = '']) => !/^(?:local|export|declare)$/u.test(name)) ??
    [];
  const name = isChange(words) ? words[1] : words[words[0] === 'step' ? 2 : 0];
  return name !== undefined && /^[a-z][\w-]*$/u.test(name) ? name : null;
});
