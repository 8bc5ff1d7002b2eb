// Templates in Markdown become templates in HTML; holes and blocks of Handlebars stay as they are.

import { expect, test } from 'vitest';
import { convertTemplateToHtml } from '../../../compiler/emit/runbook/markdown.ts';

/** The HTML of a section without its heading. */
function htmlOf(markdown: string): string {
  return convertTemplateToHtml(`intro\n\n## T\n\n${markdown}\n`).rest.replace(
    '<h2 id="t">T</h2>\n',
    '',
  );
}

test.each<readonly [string, string, string]>([
  ['a paragraph of two lines', 'one\ntwo', '<p>one\ntwo</p>\n'],
  ['two paragraphs', 'one\n\ntwo', '<p>one</p>\n<p>two</p>\n'],
  ['special characters', 'a < b & c > d', '<p>a &lt; b &amp; c &gt; d</p>\n'],
  ['a literal', 'type `a<b` now', '<p>type <code>a&lt;b</code> now</p>\n'],
  ['strong text over two lines', '**a\nb**', '<p><strong>a\nb</strong></p>\n'],
  [
    'holes',
    '{{a}} `{{b}}/c` **{{d}}**',
    '<p>{{a}} <code>{{b}}/c</code> <strong>{{d}}</strong></p>\n',
  ],
  ['a hole with a helper', '{{inline a.b}}', '<p>{{inline a.b}}</p>\n'],
  ['braces', '`{x}`', '<p><code>{x}</code></p>\n'],
  [
    'a blank to fill in, after its label',
    'Now. Time: `____`',
    '<p>Now. <label>Time: <input type="text" size="4" autocomplete="off"></label></p>\n',
  ],
  ['a link to a section', '[a b](#c-d)', '<p><a href="#c-d">a b</a></p>\n'],
  ['a heading', '### On {{host}}', '<h3>On {{host}}</h3>\n'],
  ['a list', '- one\n- two', '<ul>\n<li>one</li>\n<li>two</li>\n</ul>\n'],
  [
    'a box',
    '- [ ] do it',
    '<ul class="boxes">\n<li><label><input type="checkbox"> <span>do it</span></label></li>\n</ul>\n',
  ],
  ['a quote', '> a', '<blockquote dir="auto">a</blockquote>\n'],
  ['a code block', '```\na < b\n\n  {{c}}\n```', '<pre><code>a &lt; b\n\n  {{c}}</code></pre>\n'],
  [
    'a table with rows of a block',
    '| a | b |\n|---|---|\n| 1 | `2` |\n{{#each rows}}\n| {{x}} | {{y}} |\n{{/each}}',
    '<table>\n' +
      '<thead><tr><th scope="col">a</th><th scope="col">b</th></tr></thead>\n<tbody>\n' +
      '<tr><th scope="row">1</th><td data-title="b"><code>2</code></td></tr>\n' +
      '{{#each rows}}\n<tr><th scope="row">{{x}}</th><td data-title="b">{{y}}</td></tr>\n{{/each}}\n' +
      '</tbody>\n</table>\n',
  ],
  [
    'a list of a block alone',
    'text:\n\n{{#each rows}}\n- {{this}}\n{{/each}}\n\nmore',
    '<p>text:</p>\n<ul>\n{{#each rows}}\n<li>{{this}}</li>\n{{/each}}\n</ul>\n<p>more</p>\n',
  ],
  [
    'items after others, some under a condition',
    '- one\n{{#if x}}\n- two\n{{else}}\n- three\n{{/if}}\n- four',
    '<ul>\n<li>one</li>\n{{#if x}}\n<li>two</li>\n{{else}}\n<li>three</li>\n{{/if}}\n<li>four</li>\n</ul>\n',
  ],
  [
    'paragraphs under a condition',
    '{{#if x}}\n\none\n{{else}}\n\n- two\n{{/if}}\n\nthree',
    '{{#if x}}\n<p>one</p>\n{{else}}\n<ul>\n<li>two</li>\n</ul>\n{{/if}}\n<p>three</p>\n',
  ],
  [
    'quotes of a block',
    'text\n{{#each costs}}\n\n> **{{title}}** {{text}}\n{{/each}}',
    '<p>text</p>\n{{#each costs}}\n' +
      '<blockquote dir="auto"><strong>{{title}}</strong> {{text}}</blockquote>\n{{/each}}\n',
  ],
])('%s', (_, markdown, want) => {
  expect(htmlOf(markdown)).toBe(want);
});

test('every section has an anchor', () => {
  const { intro, sections } = convertTemplateToHtml('# D\n\n## One: two, three?\n\na\n\n## If 2\n');
  expect(intro).toBe('<h1>D</h1>\n');
  expect(sections).toEqual([
    { id: 'one-two-three-', title: 'One: two, three?' },
    { id: 'if-2', title: 'If 2' },
  ]);
});

test.each(['#### deeper', '  indented', '|no row', '|---|---|', '```\nwithout an end'])(
  'refused: %j',
  (markdown) => {
    expect(() => htmlOf(markdown)).toThrow();
  },
);
