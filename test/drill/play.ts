// Runs `plan drill` without a terminal.

import { expect } from 'vitest';
import { $ } from 'zx';
import { drillCommand } from './terminal.ts';

export const getInventory = (example: string) => `generated/${example}/inventory.json`;
export const drill = (...args: readonly string[]) =>
  $({ nothrow: true, quiet: true, input: '' })`${drillCommand} ${args}`;

export async function expectRecovery(
  example: string,
  situation: string,
  ...options: readonly string[]
): Promise<string> {
  const { exitCode, stdout, stderr } = await drill(
    getInventory(example),
    '--play',
    '--situation',
    situation,
    ...options,
  );
  expect(exitCode, stdout + stderr).toBe(0);
  expect(stdout).toContain('Verdict: the simulated cluster was recovered.');
  return stdout;
}
