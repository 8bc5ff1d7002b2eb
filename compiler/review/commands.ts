// Names the command on a line of a script, for `plan diff`.

import { readCalls } from '../bash/calls.ts';
import { memoize } from '../text/memoize.ts';

const isChange = ([name]: readonly string[]) => name === 'run';

/** Returns the program or function that a line calls, looking past wrappers, tests and assignments. */
export const findCommandName = memoize((line): string | null => {
  const statement = line.replace(/^(?:if|elif|while|until) (.*); (?:then|do)$/u, '$1');
  const commands = (readCalls(statement).get('') ?? []).map(({ words }) => words);
  const words =
    commands.find(isChange) ??
    commands.find(([name = '']) => !/^(?:local|export|declare|>)$/u.test(name)) ??
    [];
  const name = isChange(words) ? words[1] : words[words[0] === 'step' ? 2 : 0];
  return name !== undefined && /^[a-z][\w-]*$/u.test(name) ? name : null;
});
