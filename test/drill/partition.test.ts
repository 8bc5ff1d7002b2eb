// @module-tag slow

import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { drill, expectRecovery, getInventory } from './play.ts';
import { typeInDrill } from './terminal.ts';

async function expectNewerInstanceToWin(example: string) {
  const output = await expectRecovery(example, 'partition');
  expect(output).toContain('Could they have kept running? [not sure]: not sure');
  expect(output).toContain('# bash recover.sh --promote app-n1-host2');
  expect(output).toMatch(/Lost: nothing\nSet aside.*\n {2}- 1 committed row of app:n1, on host-1/u);
}

test(
  'after a partition on Swarm, the instance with the newer commits wins',
  { tags: ['exhaustive'] },
  () => expectNewerInstanceToWin('before-the-incident'),
);

test('after a partition on systemd, it wins too', { tags: ['exhaustive'] }, () =>
  expectNewerInstanceToWin('systemd'),
);

test('a person who rules the partition out is told what that has cost', async () => {
  const { status, output } = await typeInDrill(
    [getInventory('systemd'), '--situation', 'partition'],
    ['bash recover.sh --yes --fenced host-2,host-3 --no-partition'],
  );
  expect(output).toContain('A network partition cut off host-1');
  expect(output).toMatch(/Done unsafely:\n {2}- the stale instance of app:n1 became its primary/u);
  expect(status).toBe(1);
});

test.each([
  [2, []],
  [4, ['--lost', 'host-3,host-4']],
])(
  'of %i servers, half cannot fail over behind a partition',
  { tags: ['exhaustive'] },
  async (count, options) => {
    const folder = mkdtempSync(join(tmpdir(), 'drill-partition-'));
    onTestFinished(() => rmSync(folder, { recursive: true }));
    const hosts = Array.from({ length: count }, (_, index) => ({
      id: `host-${index + 1}`,
      addresses: [`192.168.104.${index + 1}`],
      mode: 'server',
    }));
    const inventory = join(folder, 'inventory.json');
    writeFileSync(inventory, JSON.stringify({ cluster: 'acme', hosts }));
    expect(await drill(inventory, '--play', '--situation', 'partition', ...options)).toMatchObject({
      exitCode: 2,
      stderr: expect.stringContaining('a partition needs a majority on its other side'),
    });
  },
);
