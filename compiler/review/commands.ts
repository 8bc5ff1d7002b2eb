// Names the command on a line of a script, for `plan diff`.

import { readCalls } from '../bash/calls.ts';
import { memoize } from '../text/memoize.ts';

const isRunCall = ([name]: readonly string[]) => name === 'run';

/**
 * Returns the name of the program or function that a line of bash calls. Skips `if`, `while`, assignments, and the
 * wrappers `run` and `step`.
 */
export const findCommandName = memoize((line): string | null => {
  const statement = line.replace(/^(?:if|elif|while|until) (.*); (?:then|do)$/u, '$1');
  const commands = (readCalls(statement).get('') ?? []).map(({ words }) => words);
  const words =
    commands.find(isRunCall) ??
    commands.find(([name = '']) => !/^(?:local|export|declare|>)$/u.test(name)) ??
    [];
  const name = isRunCall(words) ? words[1] : words[words[0] === 'step' ? 2 : 0];
  return name !== undefined && /^[a-z][\w-]*$/u.test(name) ? name : null;
});
