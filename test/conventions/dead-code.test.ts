// Finds bash and jq functions that no script uses.

import { readdirSync, readFileSync } from 'node:fs';
import { expect, test } from 'vitest';
import { parseFunctions } from '../../compiler/bash/functions.ts';
import { loadTemplates } from '../../compiler/emit/templates.ts';
import { everyScript } from '../tools/every-script.ts';

const folder = new URL('../../templates/', import.meta.url);
const sources = readdirSync(folder, { recursive: true, encoding: 'utf8' })
  .filter((path) => /\.(sh|sh\.hbs|jq)$/u.test(path))
  .map((path) => ({ path, text: readFileSync(new URL(path, folder), 'utf8') }));

/** These are inlined into other jq programs, and never called. */
const jqModules = sources
  .flatMap(({ text }) => [...text.matchAll(/^include "(.*)";$/gmu)])
  .map(([, name = '']) => `jq_${name.replaceAll('-', '_')}`);

// A script carries only the library functions that it reaches, so this also finds a dead chain of calls.
test('every library function ends up in a script', () => {
  const scripts = everyScript.map(({ text }) => text);
  const { library, monitoringLibrary } = loadTemplates();
  const functions = [library.swarm, library.systemd, monitoringLibrary]
    .flatMap(parseFunctions)
    .filter(({ name }) => !jqModules.includes(name));
  expect(functions.length).toBeGreaterThan(300);
  const dead = functions.filter(({ text }) => !scripts.some((script) => script.includes(text)));
  expect(dead.map(({ name }) => name)).toEqual([]);
});

test('every function of a template, and every jq function, is mentioned besides its definition', () => {
  const definition = /^ *(\w+)\(\) |\bdef (\w+)[:(]/gmu;
  const texts = [...sources.map(({ text }) => text), loadTemplates().library.swarm];
  const code = texts.map((text) => text.replace(/^ *#.*$/gmu, '').replace(definition, ''));
  const mentioned = new Set(code.join('\n').match(/\w+/gu));
  const dead = sources.flatMap(({ path, text }) =>
    [...text.matchAll(definition)]
      .map(([, bash, jq]) => bash ?? jq ?? '')
      .flatMap((name) => (mentioned.has(name) ? [] : `${path}: ${name}`)),
  );
  expect(dead).toEqual([]);
});
