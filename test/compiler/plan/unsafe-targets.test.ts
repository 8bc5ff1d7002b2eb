// Plans of earlier releases whose destination for backups an inventory may no longer have.

import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, expect, test, vi } from 'vitest';
import { createProgram } from '../../../compiler/cli/program.ts';
import { buildPlan } from '../../../compiler/plan/build.ts';
import { parseStoredInventory } from '../../../compiler/plan/source.ts';
import { unwrap } from '../../tools/unwrap.ts';
import { inventoryText, planOf, scriptTexts } from '../inventories.ts';

const folder = mkdtempSync(join(tmpdir(), 'unsafe-targets-'));
afterAll(() => rmSync(folder, { recursive: true }));

const servers = ['alive', 'lost', 'lost'] as const;
const recipients = ['age1ql3z7hjy54pw3hyww5ayyfg7zqgvc7w3j2elw8zmrj2kg5sfn9aqmcac8p'];

function store(before: Readonly<Record<string, unknown>>) {
  const text = inventoryText({ servers, before });
  const plan = buildPlan(unwrap(parseStoredInventory(text, 'inventory.json')).inventory);
  if (plan === undefined) throw new Error('no plan');
  const directory = mkdtempSync(join(folder, 'bundle-'));
  writeFileSync(join(directory, 'inventory.json'), text);
  writeFileSync(join(directory, 'plan.json'), JSON.stringify(plan));
  return { plan, file: join(directory, 'plan.json') };
}

async function run(...words: string[]) {
  const spies = [process.stdout, process.stderr].map((stream) =>
    vi.spyOn(stream, 'write').mockReturnValue(true),
  );
  try {
    await createProgram().parseAsync(words, { from: 'user' });
    const said = spies.flatMap((spy) => spy.mock.calls.map(([text]) => text)).join('');
    return { exit: process.exitCode ?? 0, said };
  } finally {
    for (const spy of spies) spy.mockRestore();
    process.exitCode = undefined;
  }
}

test('without encryption, the scripts take a local backup, send nothing, and say so', () => {
  const scripts = scriptTexts(store({ rsync: 'vault:acme', rclone: 's3:acme' }).plan);
  for (const text of scripts.values()) expect(text).not.toMatch(/vault:acme|s3:acme/u);
  expect(scripts.get('before/backup.sh')).toMatch(
    /step .* create_backup\n.*die 78 'the backup is saved on this host, but '.*unencrypted/su,
  );
});

test('a plan with a password opens, and only its other target is used or shown', {
  tags: ['slow'],
}, async () => {
  const { file } = store({ rsync: 'rsync://me:hunter2@vault/acme', rclone: 's3:acme', recipients });
  const [out, other] = [join(folder, 'emitted'), join(folder, 'other.json')];
  writeFileSync(other, JSON.stringify(planOf({ servers })));
  const emitted = await run('emit', file, '--out', out, '--no-lint');
  expect(emitted).toMatchObject({ exit: 0, said: expect.stringContaining('warning[PLAN009]') });
  const script = readFileSync(join(out, 'before/backup.sh'), 'utf8');
  expect(script).toContain("copy_off_host '' 's3:acme/'");
  const shown = [
    await run('explain', file, '--json'),
    await run('verify', out),
    await run('review', out),
    await run('pack', out, '--out', join(folder, 'packed')),
    await run('diff', other, file),
  ];
  expect(shown.map(({ exit }) => exit)).toEqual([0, 0, 0, 0, 1]);
  const review = readFileSync(join(out, 'REVIEW.md'), 'utf8');
  expect(review).toContain('before.rsync contains a password');
  expect(JSON.stringify([emitted, shown, script, review])).not.toContain('hunter2');
});
