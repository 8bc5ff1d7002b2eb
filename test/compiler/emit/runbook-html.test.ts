// @module-tag slow
import { describe, expect, test } from 'vitest';
import { renderHtml } from '../../../compiler/emit/render.ts';
import { emitRunbookHtml } from '../../../compiler/emit/runbook/html.ts';
import { buildRunbookView } from '../../../compiler/emit/runbook/runbook.ts';
import { loadTemplates } from '../../../compiler/emit/templates.ts';
import { parseInventory } from '../../../compiler/inventory/parse.ts';
import { buildPlan } from '../../../compiler/plan/build.ts';
import type { Plan } from '../../../compiler/plan/ir.ts';
import { fc } from '../../tools/property.ts';
import { expectedCommands, inventoryText, pagesOf, planOf, type World } from '../inventories.ts';

const templates = loadTemplates();
const mixed: World = {
  servers: ['alive', 'returning', 'replaced', 'gone', 'lost'],
  clients: ['alive', 'lost'],
};

function pageOf(plan: Plan): string {
  return emitRunbookHtml(buildRunbookView(plan, pagesOf(plan)), templates);
}

/** Tags with their attributes, without what enters by values of attributes that may hold some. */
function tagsOf(html: string): readonly string[] {
  return (html.match(/<[^>]*>/gu) ?? []).filter((tag) => !/^<(?:text|rect|path|svg|g) /u.test(tag));
}

const letters: Readonly<Record<string, string>> = { amp: '&', lt: '<', gt: '>', quot: '"' };

/** What a browser shows of a page: without tags, and with references as letters. */
function textOf(html: string): string {
  return html
    .replace(/<[^>]*>/gu, '')
    .replace(/&(?:#x([0-9A-F]+)|#([0-9]+)|([a-z]+));/gu, (_, hex, decimal, name) =>
      name === undefined
        ? String.fromCodePoint(Number.parseInt(hex ?? decimal, hex === undefined ? 10 : 16))
        : (letters[name] ?? '?'),
    );
}

test('the same plan gives the same bytes', () => {
  expect(pageOf(planOf(mixed))).toBe(pageOf(planOf(mixed)));
});

test('every planned script has a checkbox, in order, and every step has fields for initials and time', () => {
  const html = pageOf(planOf(mixed));
  const boxes = [...html.matchAll(/<input type="checkbox"> <span><code>bash (.+?) --apply</gu)];
  expect(boxes.map(([, path]) => path)).toEqual(expectedCommands(planOf(mixed)));
  const steps = html.match(/<h3>On /gu)?.length ?? 0;
  expect(steps).toBeGreaterThan(3);
  expect(html.match(/<label>Initials: <input type="text"/gu)).toHaveLength(steps);
  expect(html.match(/<label>Time: <input type="text"/gu)).toHaveLength(steps);
});

test('every section of RUNBOOK.md is in the page and its table of contents', () => {
  const titles = [...templates.runbook.matchAll(/^## (.*)$/gmu)].map(([, title]) => title);
  const html = pageOf(planOf(mixed));
  const nav = html.slice(html.indexOf('<nav'), html.indexOf('</nav>'));
  for (const title of titles) {
    expect(html).toMatch(new RegExp(`<h2 id="[a-z-]+">${title?.replaceAll('?', '\\?')}</h2>`, 'u'));
    expect(nav).toContain(`>${title}</a>`);
  }
});

test.each<readonly [string, World]>([
  ['mixed', mixed],
  ['before', { servers: ['-', '-', '-'], clients: ['-'] }],
  ['one server host', { servers: ['-'] }],
  ['the guide', { ...mixed, recovery: { rejoin: 'guide' } }],
  ['many', { servers: ['alive', 'lost', 'lost'], clients: Array(40).fill('replaced') }],
])('anchors are unique and links resolve: %s', (_, world) => {
  const html = pageOf(planOf(world));
  const names = [...html.matchAll(/ id="([^"]*)"/gu)].map(([, name]) => name);
  expect(names.filter((name, index) => names.indexOf(name) !== index)).toEqual([]);
  const links = [...html.matchAll(/ href="#([^"]*)"/gu)];
  expect(links.map(([, name]) => name).filter((name) => !names.includes(name))).toEqual([]);
});

test('the page has no scripts or external resources', () => {
  const html = pageOf(planOf(mixed));
  expect(html).not.toMatch(/<(?:script|link|img|iframe|object|form)\b|\bon[a-z]+=|url\(|@import/iu);
  expect(html).not.toMatch(/(?:src|href)="(?!#|manual\/)/u);
  const [, policy] = /Security-Policy" content="([^"]*)"/u.exec(html) ?? [];
  expect(policy).toMatch(
    /^default-src &#x27;none&#x27;; style-src &#x27;sha256-[A-Za-z0-9+/]{43}&#x3D;&#x27;; /u,
  );
});

describe('hostile values', () => {
  const markup = [
    '</title><script>alert(1)</script>',
    `"><img src=x onerror=alert(1)>`,
    `' onmouseover='alert(1)`,
    '{{constructor}} {{#each x}} {{{y}}} `z` $&',
    '<!-- --> ]]> </style></svg></code></pre>&lt;&amp;&#60;',
    '| a | **b** | [c](javascript:alert(1)) ## d',
    '“” ≤ ñ 日本 עברית',
  ];

  /** An inventory that has the text wherever it may have any. */
  function hostile(text: string): Plan {
    const path = text.replaceAll('/', '⁄') || 'x';
    const given = JSON.parse(inventoryText({ servers: ['alive', 'returning', 'lost'] }));
    const inventory = {
      ...given,
      notes: text,
      api: { scheme: 'https', caCert: `/c/${path}`, clientCert: `/d/${path}`, clientKey: '/k' },
      hosts: given.hosts.map((host: object) => ({
        ...host,
        notes: text,
        dataDirectory: `/e/${path}`,
      })),
      recovery: {
        snapshot: { source: 'freshest', path: `/s/${path}` },
        tools: { directory: `/t/${path.replaceAll(':', ';')}` },
      },
      swarm: { stackFile: `/f/${path}` },
    };
    const parsed = parseInventory(JSON.stringify(inventory), 'hostile.json');
    if (!parsed.ok) throw new Error(parsed.diagnostics.map(({ what }) => what).join('; '));
    const plan = buildPlan(parsed.inventory);
    if (plan === undefined) throw new Error('no plan');
    return plan;
  }

  const harmless = tagsOf(pageOf(hostile('x')));

  test.each(markup)('%s', (text) => {
    const html = pageOf(hostile(text));
    expect(tagsOf(html)).toEqual(harmless);
    expect(textOf(html).split(text.replaceAll('/', '⁄')).length).toBeGreaterThan(5);
    expect(textOf(html).split(text).length).toBeGreaterThan(2);
  });

  test('any text of an inventory', { tags: ['exhaustive'] }, async () => {
    const text = fc.string({ unit: 'binary', maxLength: 30 }).filter((value) => {
      const unseen =
        /(?! )[\p{Cc}\p{Cf}\p{Cs}\p{Zs}\p{Zl}\p{Zp}\p{Default_Ignorable_Code_Point}\u2800]/u;
      return !unseen.test(value) && !/^\.{0,2}$/u.test(value);
    });
    await fc.assert(
      fc.property(text, (value) => {
        expect(tagsOf(pageOf(hostile(value)))).toEqual(harmless);
      }),
      { numRuns: 60 },
    );
  });
});

test('a style sheet cannot close its own element', () => {
  expect(() => renderHtml('{{css a}}', { a: '</style>' })).toThrow(/style/u);
});

/** The diagrams in words: what stands below each title. */
function readDiagrams(world: World): readonly (readonly string[])[] {
  const figures = pageOf(planOf(world)).split('<figure>').slice(1);
  return figures.map((figure) =>
    textOf(figure.slice(0, figure.indexOf('</figure>')))
      .trim()
      .split(/\n+/u),
  );
}

test('the diagrams show the voting members before, during and after the recovery', () => {
  expect(readDiagrams({ servers: ['alive', 'returning', 'gone'], clients: ['alive'] })).toEqual([
    ['Before Votes: 3. Needed: 2.', 's-1 votes', 's-2 votes', 's-3 votes', 'c-1 client'],
    [
      'During Votes: 1. Needed: 2. No leader.',
      ...['s-1 the recovery starts here', 's-2 returning', 's-3 retired', 'c-1 alive'],
    ],
    [
      'After Votes: 2. Needed: 2.',
      ...['s-1 recovery host', 's-2 reattached', 's-3 removed', 'c-1 left running'],
    ],
  ]);
});

test('many hosts are counted', { tags: ['exhaustive'] }, () => {
  const [, , after] = readDiagrams({
    servers: ['alive', 'returning', 'lost'],
    clients: Array.from({ length: 250 }, (_, n) => (n % 5 === 0 ? 'replaced' : 'alive')),
  });
  expect(after).toContain('200 client hosts left running');
  expect(after).toHaveLength(6);
});
