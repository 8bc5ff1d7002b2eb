import { mkdirSync, mkdtempSync, symlinkSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { describeOutcome } from '../simulation/sweep/outcome.ts';

test('the state of a world leaves out what a link on its disks leads to', () => {
  const world = mkdtempSync(join(tmpdir(), 'world-'));
  for (const folder of ['state', 'disk/host', 'outside'])
    mkdirSync(join(world, folder), { recursive: true });
  writeFileSync(join(world, 'disk/host/own'), '');
  writeFileSync(join(world, 'outside/foreign'), '');
  symlinkSync(join(world, 'outside'), join(world, 'disk/host/run'));

  expect(describeOutcome(world, []).facts).toEqual(['disk/host/own']);
});
