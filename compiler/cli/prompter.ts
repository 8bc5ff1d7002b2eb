// Reads answers from the terminal. Prompts go to standard error, like the progress line.

import { createInterface } from 'node:readline';
import type { Prompter } from '../init/prompts.ts';
import { escapeInvisible } from '../text/characters.ts';

/** Starts reading answers from standard input. The caller must close the returned prompter. */
export function openPrompter(): Prompter & { readonly close: () => void } {
  // With `terminal: false`, readline leaves line editing to the terminal, and Ctrl-C still sends a signal.
  const input = createInterface({ input: process.stdin, terminal: false });
  const lines = input[Symbol.asyncIterator]();
  return {
    async ask(prompt) {
      process.stderr.write(prompt);
      const { done, value } = await lines.next();
      return done ? null : value;
    },
    say(text) {
      process.stderr.write(`${text.split('\n').map(escapeInvisible).join('\n')}\n`);
    },
    close: () => input.close(),
  };
}
