// @module-tag slow
// RUNBOOK.html in a real Chromium: it is complete, readable by everybody, and fits the screen and the paper.

import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { createRequire } from 'node:module';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { pathToFileURL } from 'node:url';
import type { AxeResults, RunOptions } from 'axe-core';
import type { Browser, BrowserContextOptions, Page } from 'playwright-core';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { emitRunbookHtml } from '../../compiler/emit/runbook/html.ts';
import { buildRunbookView } from '../../compiler/emit/runbook/runbook.ts';
import { loadTemplates } from '../../compiler/emit/templates.ts';
import { parseInventory } from '../../compiler/inventory/parse.ts';
import { buildPlan } from '../../compiler/plan/build.ts';
import { pagesOf } from '../compiler/inventories.ts';
import { examples, generated } from '../goldens.ts';
import { startChromium } from './chromium.ts';
import { focused, overflowing, reachable, shown } from './in-page.ts';
import { evil, hostile, many } from './inventories.ts';

const folder = mkdtempSync(join(tmpdir(), 'runbook pages '));
const axe = readFileSync(createRequire(import.meta.url).resolve('axe-core/axe.min.js'), 'utf8');
const templates = loadTemplates();
let browser: Browser;

/** Runbooks by name. */
const runbooks = new Map<string, string>();

function keep(name: string, inventory: string): void {
  const parsed = parseInventory(inventory, `${name}.json`);
  if (!parsed.ok) throw new Error(parsed.diagnostics.map(({ what }) => what).join('; '));
  const plan = buildPlan(parsed.inventory);
  runbooks.set(name, emitRunbookHtml(buildRunbookView(plan, pagesOf(plan)), templates));
}

for (const example of examples()) {
  keep(example, readFileSync(join(generated, example, 'inventory.json'), 'utf8'));
}
keep('hostile', JSON.stringify(hostile));
keep('many hosts', JSON.stringify(many));
const names = [...runbooks.keys()];
const three = 'three-servers-two-lost';

const wide = { width: 1280, height: 900 };

function fileOf(name: string): string {
  return join(folder, `${name.replaceAll('/', ' ')}.html`);
}

beforeAll(async () => {
  for (const [name, html] of runbooks) writeFileSync(fileOf(name), html);
  browser = await startChromium();
});
afterAll(async () => {
  await browser?.close();
  rmSync(folder, { recursive: true });
});

interface Opened {
  readonly page: Page;
  /** What the page loads, runs or reports: nothing. */
  readonly strange: readonly string[];
}

async function open(name: string, options: BrowserContextOptions = {}): Promise<Opened> {
  const context = await browser.newContext({ viewport: wide, ...options });
  const page = await context.newPage();
  const url = pathToFileURL(fileOf(name)).href;
  const strange: string[] = [];
  page.on('request', (request) => {
    if (request.url() !== url) strange.push(`request: ${request.url()}`);
  });
  page.on('console', (message) => strange.push(`console: ${message.text()}`));
  page.on('pageerror', (error) => strange.push(`error: ${error.message}`));
  await page.goto(url);
  return { page, strange };
}

/** Opens a runbook and asks. */
async function inPage(
  name: string,
  options: BrowserContextOptions,
  ask: (page: Page) => Promise<void>,
): Promise<void> {
  const { page, strange } = await open(name, options);
  try {
    await ask(page);
    expect(strange).toEqual([]);
  } finally {
    await page.context().close();
  }
}

/** What axe finds, in short. Of long lists of the same, the first are enough. */
async function violations(page: Page, options: RunOptions): Promise<readonly string[]> {
  const { violations: found } = await page.evaluate<AxeResults, RunOptions>(
    (run) =>
      (globalThis as unknown as { axe: typeof import('axe-core') }).axe.run(
        { exclude: ['tbody tr:nth-child(n + 12)', 'h3 ~ ul ~ h3 ~ ul ~ h3 ~ ul'] },
        run,
      ),
    { resultTypes: ['violations'], ...options },
  );
  return found.map(({ id, nodes }) => `${id} (${nodes.length}): ${nodes[0]?.html.slice(0, 200)}`);
}

/** The stricter of two rules: contrast of 7 to 1. */
const contrast = {
  'color-contrast': { enabled: false },
  'color-contrast-enhanced': { enabled: true },
};

/** Paper in millimetres and in points, as a PDF states it. */
const papers = [
  { format: 'A4', millimetres: 210, points: '0 0 596 843' },
  { format: 'Letter', millimetres: 215.9, points: '0 0 612 792' },
];

describe.each(names)('%s', (name) => {
  let opened: Opened;
  beforeAll(async () => {
    opened = await open(name);
    await opened.page.evaluate(axe);
  });
  afterAll(() => opened.page.context().close());

  test('is accessible in light mode, and fits a wide screen', async () => {
    const { page } = opened;
    await page.emulateMedia({ colorScheme: 'light' });
    expect(await page.evaluate(overflowing)).toEqual([]);
    expect(await violations(page, { rules: contrast })).toEqual([]);
  });

  test('is accessible in dark mode', async () => {
    const { page } = opened;
    await page.emulateMedia({ colorScheme: 'dark' });
    const back = await page.evaluate(() => getComputedStyle(document.body).backgroundColor);
    expect(back).toBe('rgb(23, 32, 42)');
    // Only colours differ.
    expect(await violations(page, { runOnly: ['color-contrast-enhanced'] })).toEqual([]);
  });

  test('is accessible on a narrow screen, and fits it', async () => {
    const { page } = opened;
    await page.setViewportSize({ width: 360, height: 800 });
    expect(await page.evaluate(overflowing)).toEqual([]);
    const rules = ['cat.tables', 'cat.structure', 'cat.keyboard', 'cat.sensory-and-visual-cues'];
    expect(await violations(page, { runOnly: rules })).toEqual([]);
  });

  test('fits A4 and Letter', async () => {
    const { page } = opened;
    await page.emulateMedia({ media: 'print', colorScheme: 'dark' });
    for (const { format, millimetres, points } of papers) {
      // Without its margins.
      const width = Math.floor(((millimetres - 26) / 25.4) * 96);
      await page.setViewportSize({ width, height: 1000 });
      expect(await page.evaluate(overflowing)).toEqual([]);
      const pdf = (await page.pdf({ format })).toString('latin1');
      const sheets = [...pdf.matchAll(/\/MediaBox \[([0-9. ]+)\]/gu)].map(([, box = '']) =>
        box.split(' ').map(Number).map(Math.round).join(' '),
      );
      expect([...new Set(sheets)]).toEqual([points]);
      expect(sheets.length).toBeLessThan(40);
    }
  });

  test('makes no requests, runs no scripts and logs no errors', () => {
    expect(opened.strange).toEqual([]);
  });
});

test.each([
  { width: 1280, height: 640 },
  { width: 390, height: 844 },
])('the first screen at $width x $height has the warning and both commands', async (viewport) => {
  await inPage(three, { viewport }, async (page) => {
    for (const text of ['Avoid split brain.', 'bash triage.sh', 'bash recover.sh']) {
      const element = page.getByText(text, { exact: true }).first();
      const bottom = await element.evaluate((node) => node.getBoundingClientRect().bottom);
      expect(bottom, text).toBeLessThan(viewport.height);
    }
  });
});

test('every control can be reached by keyboard, in order, with a visible focus', async () => {
  await inPage(three, {}, async (page) => {
    const stops = await page.evaluate(reachable);
    const visited: string[] = [];
    for (const stop of stops) {
      await page.keyboard.press('Tab');
      const { stop: now, seen } = await page.evaluate(focused);
      visited.push(seen ? now : `${stop} is not seen`);
    }
    expect(visited).toEqual(stops);
  });
});

test('the first tab stop skips to the scripts, and the space bar ticks a checkbox', async () => {
  await inPage(three, {}, async (page) => {
    await page.keyboard.press('Tab');
    await page.keyboard.press('Enter');
    expect(new URL(page.url()).hash).toBe('#recovery-steps');
    for (let stops = 0; stops < 3; stops += 1) await page.keyboard.press('Tab');
    await page.keyboard.press('Space');
    const box = page.getByRole('checkbox', { name: /^bash host-1\/1-prepare/u });
    expect(await box.isChecked()).toBe(true);
  });
});

test('every heading, checkbox, field, diagram and table has an accessible name', async () => {
  let tree = '';
  await inPage(three, {}, async (page) => {
    tree = await page.locator('body').ariaSnapshot();
  });
  const wanted = [
    'heading "Runbook: recover cluster acme on host-1" [level=1]',
    'navigation "Contents"',
    'heading "On host-2 (192.168.104.2)" [level=3]',
    'checkbox "bash host-2/6-reattach.sh --apply: ',
    'textbox "Initials:"',
    'textbox "Time:"',
    'figure "During Votes: 1. Needed: 2. No leader."',
    'rowheader "At least 2 of 3 servers can run with their data"',
  ];
  expect(wanted.filter((line) => !tree.includes(line))).toEqual([]);
});

test('the printed page has checkboxes and lines to write on, but no table of contents', async () => {
  await inPage(three, { colorScheme: 'dark' }, async (page) => {
    await page.emulateMedia({ media: 'print', colorScheme: 'dark' });
    const count = (selector: string) => page.evaluate(shown, selector);
    expect(await count('nav')).toBe(0);
    expect(await count('input[type="checkbox"]')).toBe(7 + 2 + 4);
    expect(await count('input[type="text"]')).toBe(4 * 2 + 1);
    const colours = await page.evaluate(() => {
      const { color, backgroundColor } = getComputedStyle(document.body);
      return [color, backgroundColor];
    });
    expect(colours).toEqual(['rgb(21, 32, 43)', 'rgb(255, 255, 255)']);
  });
});

test('works with JavaScript disabled', async () => {
  const pictures: string[] = [];
  for (const javaScriptEnabled of [true, false]) {
    await inPage(three, { javaScriptEnabled }, async (page) => {
      pictures.push((await page.screenshot()).toString('base64'));
    });
  }
  expect(pictures[0] === pictures[1]).toBe(true);
});

test('markup in values is escaped', async () => {
  await inPage('hostile', {}, async (page) => {
    expect(await page.title()).toMatch(/^Runbook: /u);
    expect(await page.locator('script, img').count()).toBe(0);
    expect(await page.locator('blockquote').nth(1).textContent()).toContain(evil);
    expect(await page.getByText(evil).count()).toBeGreaterThan(3);
  });
});
