// @module-tag slow
// REVIEW.html and AUDIT.html in a real Chromium, offline: they print well, and a change opens its code.

import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { createRequire } from 'node:module';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { pathToFileURL } from 'node:url';
import type { AxeResults } from 'axe-core';
import type { Browser, Page } from 'playwright-core';
import { afterAll, beforeAll, expect, onTestFinished, test } from 'vitest';
import { loadTemplates } from '../../compiler/emit/templates.ts';
import { parseInventory } from '../../compiler/inventory/parse.ts';
import { emitBundle } from '../../compiler/pipeline/assemble.ts';
import { buildPlan } from '../../compiler/plan/build.ts';
import { bundleOf } from '../goldens.ts';
import { unwrap } from '../tools/unwrap.ts';
import { startChromium } from './chromium.ts';
import { hostile } from './inventories.ts';

const folder = mkdtempSync(join(tmpdir(), 'review pages '));
const three = await bundleOf('three-servers-two-lost');
const pages = ['REVIEW.html', 'AUDIT.html'];
let browser: Browser;

beforeAll(async () => {
  browser = await startChromium();
});
afterAll(async () => {
  await browser?.close();
  rmSync(folder, { recursive: true });
});

/** Opens the page without the rest of its bundle, and fails the test on any request or error. */
async function open(
  name: string,
  files: Iterable<{ path: string; text: string }>,
  width = 1400,
): Promise<Page> {
  const file = join(folder, name);
  writeFileSync(file, [...files].find(({ path }) => path === name)?.text ?? '');
  const page = await browser.newPage({ viewport: { width, height: 900 }, offline: true });
  const problems: string[] = [];
  page.on('console', (message) => problems.push(message.text()));
  await page.goto(pathToFileURL(file).href);
  page.on('request', (request) => problems.push(request.url()));
  onTestFinished(async () => {
    await page.close();
    expect(problems).toEqual([]);
  });
  return page;
}

async function countSheets(page: Page, format: string): Promise<number> {
  return (await page.pdf({ format })).toString('latin1').match(/\/MediaBox/gu)?.length ?? 0;
}

test.each([1920, 1280, 400])(
  'at %i pixels, a change opens its code, and a call in it opens that function',
  async (width) => {
    const page = await open('AUDIT.html', three, width);
    const panel = page.locator('aside section:visible');
    expect(await panel.count()).toBe(0);

    const change = page
      .getByRole('link', { name: /^docker swarm init --force-new-cluster/u })
      .first();
    await change.scrollIntoViewIfNeeded();
    const place = await change.boundingBox();
    await change.click();
    expect(await panel.locator('header').textContent()).toContain('Core: Restoring quorum');
    expect(await page.locator('mark:target').textContent()).toMatch(
      /^ +# Irreversible: docker swarm init/u,
    );
    expect(await page.locator('pre:has(:target)').textContent()).toContain(
      'force_new_swarm_cluster() {',
    );
    expect(await panel.evaluate((code) => code.scrollWidth - code.clientWidth)).toBe(0);
    expect((await page.locator('mark:target').boundingBox())?.y).toBeLessThan(900);
    expect((await change.boundingBox())?.y).toBe(place?.y);

    await panel.getByRole('link', { name: 'close_manager_connections' }).first().click();
    expect(await page.locator('pre:target').textContent()).toContain('run ss --kill');
    await panel.getByRole('link', { name: 'Close', exact: true }).click();
    expect(await panel.count()).toBe(0);
    expect(await change.boundingBox()).toEqual(place);
  },
);

test.each(['three-servers-two-lost', 'systemd'])(
  'the first screen of %s shows the commands that check it',
  async (example) => {
    const page = await open('REVIEW.html', await bundleOf(example), 1280);
    const { y = 0, height = Infinity } = (await page.locator('pre').first().boundingBox()) ?? {};
    expect(y + height).toBeLessThanOrEqual(800);
    expect(await page.locator('html').evaluate(({ scrollWidth }) => scrollWidth)).toBe(1280);
  },
);

test.each([
  ['REVIEW.html', 5],
  ['AUDIT.html', 500],
])(
  'every link of %s leads to a place on the page, or to a file of the bundle',
  async (name, count) => {
    const page = await open(name, three);
    const targets = await page
      .locator('a')
      .evaluateAll((links) => links.map((link) => link.getAttribute('href')));
    const ids = await page.locator('[id]').evaluateAll((all) => all.map(({ id }) => `#${id}`));
    const sections = three
      .filter(({ path }) => /^manual\/.*\.html$/u.test(path))
      .flatMap(({ path, text }) =>
        [...text.matchAll(/ id="(.*?)"/gu)].map(([, id]) => `${path}#${id}`),
      );
    const places = new Set([...ids, ...sections, ...three.map(({ path }) => path)]);
    expect(targets.length).toBeGreaterThan(count);
    expect(targets.filter((target) => !places.has(target ?? ''))).toEqual([]);
  },
);

test.each([
  ['three-servers-two-lost', 3],
  ['total-loss', 3],
  ['systemd', 3],
])(
  'the usual changes of %s print on %i pages',
  { tags: ['exhaustive'] },
  async (example, sheets) => {
    const page = await open('AUDIT.html', await bundleOf(example));
    await page
      .getByRole('heading', { name: 'Further changes' })
      .first()
      .evaluate((heading) => {
        while (heading.nextSibling !== null) heading.nextSibling.remove();
      });
    await page.locator('#restoring-quorum').evaluate((heading) => {
      while (heading.previousSibling !== null) heading.previousSibling.remove();
      heading.closest('main')?.replaceChildren(...(heading.parentElement?.childNodes ?? []));
    });
    for (const format of ['A4', 'Letter']) {
      expect(await countSheets(page, format)).toBeLessThanOrEqual(sheets);
    }
  },
);

test("the cluster's review prints on four pages", async () => {
  expect(await countSheets(await open('REVIEW.html', three), 'A4')).toBeLessThanOrEqual(4);
});

test.each(pages)(
  'no list of %s mixes bullets with checkboxes, which would hide the bullets',
  { tags: ['exhaustive'] },
  async (name) => {
    const page = await open(name, three);
    expect(await page.locator('ul:has(> .box) > :not(.box), .box p').count()).toBe(0);
  },
);

test.each([1920, 1280])(
  'at %i pixels, a line of 120 columns does not wrap',
  { tags: ['exhaustive'] },
  async (width) => {
    const page = await open('AUDIT.html', three, width);
    await page
      .getByRole('link', { name: /^docker kill/u })
      .first()
      .click();
    const heights = await page
      .locator('aside section:visible pre > *')
      .evaluateAll((lines) =>
        lines
          .filter(({ textContent }) => textContent.length <= 120)
          .map((line) => line.clientHeight),
      );
    expect(Math.max(...heights)).toBeLessThan(1.5 * Math.min(...heights));
  },
);

test('it is accessible with code open', { tags: ['exhaustive'] }, async () => {
  const page = await open('AUDIT.html', three);
  await page
    .getByRole('link', { name: /^docker kill/u })
    .first()
    .click();
  await page.evaluate(
    readFileSync(createRequire(import.meta.url).resolve('axe-core/axe.min.js'), 'utf8'),
  );
  const context = { exclude: ['aside section:not(:has(:target))'] };
  const { violations } = await page.evaluate<AxeResults>(`axe.run(${JSON.stringify(context)})`);
  expect(violations.map(({ id, nodes }) => `${id}: ${nodes[0]?.html}`)).toEqual([]);
});

test.each(pages)('inventory values never become markup in %s', async (name) => {
  const text = JSON.stringify(hostile);
  const plans = buildPlan(unwrap(parseInventory(text, 'hostile.json')).inventory);
  const page = await open(name, emitBundle(plans, text, loadTemplates()));
  expect(
    await page
      .locator(
        'script, img, iframe, svg, a:not([href^="#"], [href^="manual/"], [href="AUDIT.html"], [href="REVIEW.html"])',
      )
      .count(),
  ).toBe(0);
});
