// Runs `plan drill` on a terminal, as a person would.

import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { stripVTControlCharacters } from 'node:util';
import { onTestFinished } from 'vitest';

export const drillCommand = ['node', 'compiler/cli.ts', 'drill'];

const prompt = /(?:\(drill\) \S+# |\]: |\? Type \S+: |To confirm, type \S+:\n)$/u;

/** Types one line at each prompt of the shell or of a script. */
export async function typeInDrill(args: readonly string[], lines: readonly string[]) {
  const command = [...drillCommand, ...args].join(' ');
  const env = { ...process.env, TERM: 'dumb', DECOY_VARIABLE: 'decoy-secret' };
  const child = spawn('script', ['--quiet', '--return', '--command', command, '/dev/null'], {
    env,
  });
  onTestFinished(() => void child.kill());
  const closed = once(child, 'close');
  const remaining = [...lines];
  let output = '';
  let answered = 0;
  for await (const text of child.stdout.setEncoding('utf8')) {
    output += stripVTControlCharacters(text).replaceAll('\r', '');
    if (!prompt.test(output.slice(answered))) continue;
    answered = output.length;
    child.stdin.write(`${remaining.shift() ?? 'drill finish'}\n`);
  }
  const [status] = await closed;
  return { status, output };
}
