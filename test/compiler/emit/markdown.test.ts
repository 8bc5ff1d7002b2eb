// What we add to marked: form fields, anchors, accessible tables, and no way to load or run anything.

import { expect, test } from 'vitest';
import { convertMarkdownToHtml } from '../../../compiler/emit/runbook/markdown.ts';

test.each<readonly [string, string, string]>([
  ['special characters', 'a < b & `c>d`', '<p>a &lt; b &amp; <code>c&gt;d</code></p>\n'],
  ['raw HTML', 'a <img src=x> b', '<p>a &lt;img src=x&gt; b</p>\n'],
  ['a block of raw HTML', '<script>a</script>', '&lt;script&gt;a&lt;/script&gt;'],
  ['an image', '![a](b.png)', '<p>a</p>\n'],
  ['a link to a section', '[a b](#c-d)', '<p><a href="#c-d">a b</a></p>\n'],
  ['a link to a file', '[a](../b.md#c)', '<p><a href="../b.md#c">a</a></p>\n'],
  ['a link with a scheme', '[a](javascript:b)', '<p>a</p>\n'],
  ['a link to another host', '[a](//example.com)', '<p>a</p>\n'],
  ['a bare URL', 'https://example.com/a\\_b', '<p>https://example.com/a_b</p>\n'],
  [
    'a blank to fill in, after its label',
    'Now. Time: `____`',
    '<p>Now. <label>Time: <input type="text" size="4" autocomplete="off"></label></p>\n',
  ],
  ['a list', '- one\n- two', '<ul>\n<li>one</li>\n<li>two</li>\n</ul>\n'],
  [
    'a checkbox',
    '- [ ] do it',
    '<ul>\n<li class="box"><label><input type="checkbox"> <span>do it</span></label></li>\n</ul>\n',
  ],
  [
    'a table',
    '| a | b |\n|---|---|\n| 1 | `2` |',
    '<table>\n<thead><tr><th scope="col">a</th><th scope="col">b</th></tr></thead>\n<tbody>\n' +
      '<tr><th scope="row">1</th><td data-title="b"><code>2</code></td></tr>\n</tbody>\n</table>\n',
  ],
])('%s', (_, markdown, want) => {
  expect(convertMarkdownToHtml(markdown)).toEqual({ intro: want, rest: '', sections: [] });
});

test('every section has an anchor', () => {
  expect(convertMarkdownToHtml('# D\n\n## One: two, three?\n\n### a\n\n## If 2\n')).toEqual({
    intro: '<h1>D</h1>\n',
    rest: '<h2 id="one-two-three">One: two, three?</h2>\n<h3>a</h3>\n<h2 id="if-2">If 2</h2>\n',
    sections: [
      { id: 'one-two-three', title: 'One: two, three?' },
      { id: 'if-2', title: 'If 2' },
    ],
  });
});
