// The library can be read from the top: a subject calls only itself and earlier ones.

import { expect, test } from 'vitest';
import { parseFunctions } from '../../compiler/bash/functions.ts';
import { loadLibraryModules } from '../../compiler/emit/library.ts';

const subjects = loadLibraryModules();

test.each(['swarm', 'systemd'] as const)('no subject calls a later one on %s', (orchestrator) => {
  const functions = subjects.flatMap(({ folder, bash }) =>
    parseFunctions(bash[orchestrator]).map(({ name, words }) => ({ folder, name, words })),
  );
  const backward = functions.flatMap((caller) =>
    functions
      .filter(({ folder, name }) => folder > caller.folder && caller.words.has(name))
      .map(({ folder, name }) => `${caller.folder}/${caller.name} calls ${folder}/${name}`),
  );
  expect(functions.length).toBeGreaterThan(300);
  expect(backward).toEqual([]);
});

test.each(['swarm', 'systemd'] as const)('no two functions have one name on %s', (orchestrator) => {
  const names = subjects
    .flatMap(({ bash }) => parseFunctions(bash[orchestrator]))
    .map(({ name }) => name);
  expect(names.filter((name, index) => names.indexOf(name) !== index)).toEqual([]);
});
