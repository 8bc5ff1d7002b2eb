// Asks the user for the values that `plan init` could not detect.

import { applyEdits, modify } from 'jsonc-parser';
import type { Code } from '../diagnostics/codes.ts';
import type { Diagnostic } from '../diagnostics/diagnostic.ts';
import { parseInventory } from '../inventory/parse.ts';
import { getPlaceholderHint } from '../inventory/placeholder.ts';
import { inventorySchema } from '../inventory/schema.ts';
import { asRecord } from '../io/json.ts';

export interface Prompter {
  /** Returns the answer, or null at the end of input. */
  readonly ask: (prompt: string) => Promise<string | null>;
  readonly say: (line: string) => void;
}

type Path = readonly (string | number)[];

interface Question {
  readonly path: Path;
  readonly hint: string;
  /** Whether the setting is a list. The answer then becomes the list's only item. */
  readonly isList: boolean;
}

/** Prompts for each placeholder, and returns the inventory with the answers. A skipped placeholder is kept. */
export async function promptForMissingValues(draft: string, prompter: Prompter): Promise<string> {
  let text = draft;
  for (const question of listPlaceholderQuestions(JSON.parse(draft))) {
    const answered = await askUntilValid(text, question, prompter);
    if (answered === null) break;
    text = answered;
  }
  return text;
}

/** Finds every `??` placeholder in a parsed inventory, and returns a question for each. */
function listPlaceholderQuestions(value: unknown, path: Path = []): readonly Question[] {
  const isList = Array.isArray(value);
  const hint = getPlaceholderHint(isList ? value[0] : value);
  if (hint !== null) return [{ path, hint, isList }];
  const children = isList ? [...value.entries()] : Object.entries(asRecord(value));
  return children.flatMap(([key, child]) => listPlaceholderQuestions(child, [...path, key]));
}

async function askUntilValid(
  text: string,
  question: Question,
  { ask, say }: Prompter,
): Promise<string | null> {
  const known = new Set(listAnswerProblems(text).map(({ what }) => what));
  const tryAnswer = (value: unknown) => {
    const formattingOptions = { insertSpaces: true, tabSize: 2 };
    const edited = applyEdits(text, modify(text, [...question.path], value, { formattingOptions }));
    return { edited, problem: listAnswerProblems(edited).find(({ what }) => !known.has(what)) };
  };
  // Enter normally chooses the default, but the default for `recipients` turns off encryption. So if backups are copied
  // off the host, Enter skips that question instead, and leaves its placeholder in the inventory.
  const usual = findDefault(question.path);
  const isExposing = question.path.includes('recipients') && tryAnswer(usual).problem !== undefined;
  const fallback = isExposing ? undefined : usual;
  const shown = describeDefault(fallback);
  say(`\n${describeSettingName(text, question.path)}: ${question.hint}`);
  for (;;) {
    const answer = (await ask(`[${shown}] `))?.trim();
    if (answer === undefined) return null;
    const value = answer === '' || answer === shown ? fallback : parseAnswer(answer, question);
    if (value === undefined) return text;
    const { edited, problem } = tryAnswer(value);
    if (problem === undefined) return edited;
    say(`${problem.what}. ${problem.remedy}`);
  }
}

function parseAnswer(answer: string, { path, isList }: Question): unknown {
  if (answer === 'null') return isList ? [] : null;
  if (path.includes('ports') && /^\d+$/u.test(answer)) return Number(answer);
  return isList ? [answer] : answer;
}

/**
 * The diagnostics for a backup target that looks like a mistake. A prompt rejects an answer that causes one of them. In
 * an inventory file they are only notes, because set-up.sh later tests the target on each server.
 */
const likelyMistakes: readonly Code[] = ['INV059', 'INV065'];

/** Validates an inventory's text, and returns the diagnostics that can make a prompt reject an answer. */
function listAnswerProblems(text: string): readonly Diagnostic[] {
  const { diagnostics } = parseInventory(text, 'inventory');
  return diagnostics.filter(({ code, severity }) =>
    severity === 'note' ? likelyMistakes.includes(code) : code !== 'INV061',
  );
}

/** Names the setting that a prompt asks for, such as `swarm.stack` or `ports.api of host-2`. */
function describeSettingName(text: string, path: Path): string {
  const [section, index, ...rest] = path;
  if (section !== 'hosts') return path.join('.');
  const { id } = JSON.parse(text).hosts[Number(index)];
  return `${rest.join('.')} of ${getPlaceholderHint(id) === null ? id : `hosts[${index}]`}`;
}

/** Returns the default value of a setting, or undefined if the setting is required. */
function findDefault(path: Path): unknown {
  let schema = asRecord(inventorySchema());
  for (const key of path) {
    schema = asRecord(typeof key === 'number' ? schema.items : asRecord(schema.properties)[key]);
  }
  return schema.default;
}

function describeDefault(value: unknown): string {
  if (value === undefined) return 'answer later';
  return value === null || Array.isArray(value) ? 'none' : String(value);
}
