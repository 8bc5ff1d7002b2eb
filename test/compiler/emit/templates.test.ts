import Handlebars from 'handlebars';
import { describe, expect, test } from 'vitest';
import { parseFunctions } from '../../../compiler/bash/functions.ts';
import { render } from '../../../compiler/emit/render.ts';
import { loadTemplates, sh } from '../../../compiler/emit/templates.ts';

const templates = loadTemplates();

test.each(['swarm', 'systemd'] as const)('no %s function has two definitions', (orchestrator) => {
  const source = templates.library[orchestrator] + templates.monitoringLibrary;
  const names = parseFunctions(source).map(({ name }) => name);
  expect(names.filter((name, index) => names.indexOf(name) !== index)).toEqual([]);
});

describe('placeholders', () => {
  test.each([
    ['script', ['sh']],
    ['recover', ['sh']],
    ['triage', ['sh']],
    ['runbook', ['inline']],
    ['runbookPage', ['css', 'section']],
    ['readme', ['inline']],
    ['review', ['inline', 'sh']],
  ] as const)('%s: no triple-stash, helpers %j', (name, known) => {
    const helpers: string[] = [];
    let triple = 0;
    const walk = (nodes: readonly hbs.AST.Statement[]) => {
      for (const node of nodes) {
        if (node.type === 'MustacheStatement') {
          const mustache = node as hbs.AST.MustacheStatement;
          if (!mustache.escaped) triple += 1;
          const path = mustache.path as hbs.AST.PathExpression;
          if (mustache.params.length > 0) helpers.push(path.original);
        }
        if (node.type === 'BlockStatement') {
          const block = node as hbs.AST.BlockStatement;
          helpers.push((block.path as hbs.AST.PathExpression).original);
          walk(block.program.body);
          walk(block.inverse?.body ?? []);
        }
      }
    };
    walk(Handlebars.parse(templates[name]).body);
    expect(triple).toBe(0);
    expect(
      [...new Set(helpers)].filter(
        (name) => ![...known, 'each', 'if', 'unless', 'with'].includes(name),
      ),
    ).toEqual([]);
  });
});

test.each([
  ['{{nope}}'],
  ['{{sh nope}}'],
  ['{{#if nope}}x{{/if}}'],
  ['{{#each nope}}x{{/each}}'],
  ['{{#each list}}{{nope}}{{/each}}'],
  ['{{inner.nope}}'],
])('an unknown field throws: %s', (template) => {
  expect(() => render(template, { list: [{}], inner: {} })).toThrow(/nope/u);
});

test('lists, parents and indexes may be read', () => {
  const text = render('{{#each list}}{{../name}}{{@index}}{{sh this}} {{/each}}', {
    name: 'n',
    list: ['a', "b'c"],
  });
  expect(text).toBe("n0'a' n1'b'\\''c' ");
});

test.each([
  ['', "''"],
  ['plain', "'plain'"],
  [12, "'12'"],
  ['~/a~', `''"~"'/a~'`],
  ["it's", "'it'\\''s'"],
  ['a$b "c"', String.raw`'a'"\$"'b "c"'`],
  ['a`b', "'a'\"\\`\"'b'"],
])('quoted for bash: %j', (given, want) => {
  expect(sh(given)).toBe(want);
});

test.each([[1.5], [null], [undefined], [['a']], ['nul\0']])('not quoted: %j', (given) => {
  expect(() => sh(given)).toThrow(TypeError);
});
