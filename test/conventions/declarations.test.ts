// A script carries only the functions that it reaches, so the one that declares a variable can be left behind.

import { expect, test } from 'vitest';
import { everyScript } from '../tools/every-script.ts';
import { findUndeclared } from './declarations.ts';

test('every script declares each variable, array and function that it uses', () => {
  const undeclared = everyScript.flatMap(({ orchestrator, path, text }) =>
    findUndeclared(text).map((name) => `${path} on ${orchestrator}: ${name}`),
  );
  expect(undeclared).toEqual([]);
});

test.each([
  [`echo "\${PLAIN} \${OPTIONAL:-} \${REQUIRED:?}"`, ['PLAIN', 'REQUIRED']],
  [`MOVES=(); echo "\${MOVES["$1"]:-}"`, ['MOVES[key]']],
  [`MOVES["$1"]=x; echo "\${#LIST[@]}"`, ['MOVES[key]', 'LIST']],
  ['x=$(get_name); ((x < LIMIT))', ['get_name()', 'LIMIT']],
  [`declare -gA MOVES=(); read -r host; echo "\${MOVES["\${host}"]}"`, []],
])('%s lacks %j', (script, names) => {
  expect(findUndeclared(script)).toEqual(names);
});
