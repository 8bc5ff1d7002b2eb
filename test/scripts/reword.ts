// reword.ts SCRIPT... scrambles every message and comment of those scripts, in place. rewording.bats runs the result.

import { readFileSync, writeFileSync } from 'node:fs';
import type { Word, WordPart } from 'unbash';
import { flatten, parseOutline } from '../../compiler/bash/syntax.ts';

/** The positions of the arguments that are prose, by the function that takes them. */
const proseOf: Readonly<Record<string, readonly number[]>> = {
  add_irreversible_effect: [1],
  advise: [1],
  announce_planned_effect: [3],
  debug: [1],
  die: [2, 3],
  die_timed_out: [1, 2],
  finish: [3],
  info: [1],
  inform_once: [1],
  narrate: [1],
  print_dry_run_detail: [1],
  remind: [1],
  report_data_loss: [1, 2],
  report_error: [1, 2],
  step: [1],
  exit_for_stale_plan: [1],
  wait_for: [2, 3],
  warn: [1],
};

/** ROT13, which keeps every offset in the script. */
const scramble = (text: string) =>
  text.replace(/[a-z]/giu, (letter) =>
    String.fromCharCode(letter.charCodeAt(0) + (letter.toLowerCase() < 'n' ? 13 : -13)),
  );

function scramblePart(part: WordPart): string {
  if (part.type === 'DoubleQuoted') return `"${part.parts.map(scramblePart).join('')}"`;
  return part.type === 'Literal' || part.type === 'SingleQuoted' ? scramble(part.text) : part.text;
}

function listProse(script: string): readonly Word[] {
  return flatten(parseOutline(script)).flatMap((node) =>
    node.kind === 'command'
      ? (proseOf[node.words[0]?.text ?? ''] ?? []).flatMap((index) => node.words[index] ?? [])
      : [],
  );
}

for (const path of process.argv.slice(2)) {
  const script = readFileSync(path, 'utf8');
  const characters = script.split('');
  for (const { pos, parts = [] } of listProse(script)) {
    const text = parts.map(scramblePart).join('');
    characters.splice(pos, text.length, ...text.split(''));
  }
  writeFileSync(path, characters.join('').replace(/^ *# .*/gmu, scramble));
}
