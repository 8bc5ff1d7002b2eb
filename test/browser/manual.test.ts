// @module-tag slow
// The manual in a real Chromium without a network, opened from the runbook.

import { rmSync } from 'node:fs';
import { join } from 'node:path';
import { pathToFileURL } from 'node:url';
import { expect, onTestFinished, test } from 'vitest';
import { written } from '../compiler/review/delivered.ts';
import { bundleOf } from '../goldens.ts';
import { startChromium } from './chromium.ts';
import { overflowing } from './in-page.ts';

test('the runbook leads to a recipe and to the errors, which fit a narrow screen', async () => {
  const folder = written(await bundleOf('three-servers-two-lost'));
  const browser = await startChromium();
  onTestFinished(async () => {
    await browser.close();
    rmSync(folder, { recursive: true });
  });
  const page = await browser.newPage({ offline: true, viewport: { width: 360, height: 800 } });
  const complaints: string[] = [];
  page.on('console', (message) => complaints.push(message.text()));
  await page.goto(pathToFileURL(join(folder, 'RUNBOOK.html')).href);

  for (const [name, title] of [
    ['Replace hosts', 'Replace destroyed hosts'],
    ['Errors', 'Errors'],
    ['All recipes', 'During an incident'],
  ] as const) {
    await page.getByRole('link', { name, exact: true }).click();
    await page.getByRole('heading', { name: title, level: 1 }).waitFor();
    expect(await page.evaluate(overflowing)).toEqual([]);
  }
  expect(complaints).toEqual([]);
});
