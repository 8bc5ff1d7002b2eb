// A layer imports from earlier ones only: the direction of the pipeline, read off the imports.

import { readdirSync, readFileSync } from 'node:fs';
import { dirname, join, relative } from 'node:path';
import { fileURLToPath } from 'node:url';
import { expect, test } from 'vitest';

const root = fileURLToPath(new URL('../../compiler/', import.meta.url));

/** Layers in the order of the pipeline; a file belongs to the first that its path starts with. */
const layers = [
  'package/',
  'text/',
  'bash/',
  'diagnostics/',
  'io/',
  'cluster/',
  'record/entry.ts', // the current form into which earlier/ converts old logs
  'earlier/',
  'tools/',
  'evidence/',
  'inventory/',
  'plan/',
  'settings/',
  'emit/',
  'check/',
  'bundle/',
  'pack/',
  'review/',
  'record/',
  'init/',
  'pipeline/',
  'drill/',
  'cli/',
  'cli.ts',
  'build.ts',
];

function layerOf(path: string): number {
  return layers.findIndex((layer) => path.startsWith(layer));
}

interface Import {
  readonly from: string;
  readonly to: string;
  readonly typeOnly: boolean;
}

const files = readdirSync(root, { recursive: true, encoding: 'utf8' }).filter((path) =>
  path.endsWith('.ts'),
);

const imports: readonly Import[] = files.flatMap((from) =>
  [
    ...readFileSync(join(root, from), 'utf8').matchAll(
      /(?:^(?:import|export)( type)?[^;]*? from |import\()'(\.[^']+)'/gmu,
    ),
  ].map(([, type, to = '']) => ({
    from,
    to: relative(root, join(root, dirname(from), to)),
    typeOnly: type !== undefined,
  })),
);

test('every file belongs to a layer, and its imports are detected', () => {
  expect(files.filter((path) => layerOf(path) < 0)).toEqual([]);
  expect(imports.length).toBeGreaterThan(50);
  expect(imports).toContainEqual({
    from: 'bundle/deliver.ts',
    to: 'check/check.ts',
    typeOnly: false,
  });
});

test('no layer imports from a later one', () => {
  expect(imports.filter((each) => layerOf(each.to) > layerOf(each.from))).toEqual([]);
});

test('no file imports itself through others', () => {
  const cycles: string[] = [];
  const finished = new Set<string>();
  const visit = (file: string, chain: readonly string[]): void => {
    if (finished.has(file)) return;
    if (chain.includes(file)) return void cycles.push([...chain, file].join(' > '));
    for (const { from, to } of imports) if (from === file) visit(to, [...chain, file]);
    finished.add(file);
  };
  for (const file of files) visit(file, []);
  expect(cycles).toEqual([]);
});

test('the emitted files depend only on the plan', () => {
  const known = imports.filter(
    ({ from, to }) =>
      from.startsWith('emit/') && (to.startsWith('inventory/') || to === 'cluster/quorum.ts'),
  );
  expect(known).toEqual([]);
});
