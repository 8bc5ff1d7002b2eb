// Finds the guards in a bash template, and makes each of them traceable and switchable at run time.

import { readCalls } from '../../compiler/bash/calls.ts';

/** A call of `die` or of a `require_*` function. */
export interface Guard {
  /** FILE:FUNCTION:COMMAND:N, which survives edits to other functions. */
  readonly id: string;
  readonly offset: number;
}

/** Replaces Handlebars tags with bash of the same length, so that offsets stay valid. Every branch is kept. */
function maskTags(template: string): string {
  const alternatives = /(?<=\w)\{\{else\}\}(?=\w)/gu; // two versions of one word
  return template
    .replace(alternatives, 'xxxxxxxx')
    .replace(/\{\{.*?\}\}/gu, (tag) =>
      (/^\{\{([#/!]|else)/u.test(tag) ? ' ' : 'x').repeat(tag.length),
    );
}

export function findGuards(file: string, source: string): readonly Guard[] {
  const calls = readCalls(file.endsWith('.hbs') ? maskTags(source) : source);
  const guards: Guard[] = [];
  for (const [caller, commands] of calls) {
    for (const {
      words: [name = ''],
      offset,
    } of commands) {
      if (!/^(die|require_\w+)$/u.test(name)) continue;
      const prefix = `${file}:${caller}:${name}:`;
      const number = guards.filter(({ id }) => id.startsWith(prefix)).length + 1;
      guards.push({ id: `${prefix}${number}`, offset });
    }
  }
  return guards.sort((a, b) => a.offset - b.offset);
}

/** Routes each guard through `call_guard`, which call-guard.sh defines. */
export function instrumentGuards(source: string, guards: readonly Guard[]): string {
  return guards.reduceRight(
    (text, { id, offset }) => `${text.slice(0, offset)}call_guard '${id}' ${text.slice(offset)}`,
    source,
  );
}
