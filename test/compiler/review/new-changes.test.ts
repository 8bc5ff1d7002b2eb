import { expect, test } from 'vitest';
import { findNewChanges } from '../../../compiler/review/new-changes.ts';

/** A bundle of one script, whose list of changes has this entry under this step. */
function bundleWith(path: string, step: string, entry: string) {
  const header = [
    '#!/usr/bin/env bash',
    '# Changes, by step.',
    `#   ${step}`,
    `#     ${entry}  @f:1`,
  ];
  return [[path, `${header.join('\n')}\n\nmain\n`]] as const;
}

const findNew = (old: string, now: string, step = 'moved:') =>
  findNewChanges(bundleWith('a.sh', 'first:', old), bundleWith('b.sh', step, now), (command) => [
    command,
  ]);

test.each([
  ['has moved to another script', '  rm x', '  rm x'],
  ['has another note', '  rm x  (one)', '  rm x  (two)'],
  ['has a condition in other words', '  rm x  [if a node is held]', '  rm x  [rarely, if it is]'],
  ['has a renamed variable', '  rm $file', '  rm <path>'],
  ['now needs an option', '  rm x', '  rm x  [if --force is given]'],
  ['can now be undone', '! rm x', '  rm x'],
])('a change is not new if it %s', (_, old, now) => {
  expect(findNew(old, now)).toEqual([]);
});

test('nor if its option has moved to its step', () => {
  const old = '  rm x  [if --force is given]';
  expect(findNew(old, '  rm x', 'moved:  [if --force is given]')).toEqual([]);
});

test.each([
  ['is another command', '  rm x', '  rm y  [if it exists]', 'rm y'],
  ['no longer needs its option', '  rm x  [if --force is given]', '  rm x', 'rm x'],
  ['can no longer be undone', '  rm x', '! rm x', '! rm x'],
])('a change is new if it %s', (_, old, now, text) => {
  expect(findNew(old, now)).toEqual([{ text, scripts: ['b.sh'] }]);
});
