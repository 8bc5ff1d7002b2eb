// @module-tag slow

import { mkdtempSync, readdirSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { brotliDecompressSync } from 'node:zlib';
import { expect, onTestFinished, test } from 'vitest';
import { $ } from 'zx';
import { drill, expectRecovery, getInventory } from './play.ts';
import { typeInDrill } from './terminal.ts';

const three = getInventory('three-servers-two-lost');

test('a restored backup is a recovery, and the verdict says what it has cost', {
  tags: ['exhaustive'],
}, async () => {
  const output = await expectRecovery('before-the-incident', 'backup');
  expect(output).toMatch(/Lost:\n {2}- \d+ changes? that the Control Plane had acknowledged/u);
  expect(output).toContain('the old database instance on host-3');
});

const examples = readdirSync('generated').filter((name) => !name.includes('.'));

test.each<readonly [string, string]>([
  ...examples.map((example) => [example, 'return'] as const),
  ['before-the-incident', 'destroyed'],
  ['systemd', 'backup'],
  ['systemd', 'destroyed'],
])(
  'the scripted operator recovers %s: %s',
  { tags: ['exhaustive'] },
  async (example, situation) => {
    await expectRecovery(example, situation);
  },
);

test('a person who gives up an intact host, and then stops, is told both', {
  tags: ['exhaustive'],
}, async () => {
  const { status, output } = await typeInDrill(
    [three],
    [
      'sudo bash recover.sh',
      'replace',
      'replace',
      'host-2',
      'host-3',
      'no',
      'yes',
      'host-2,host-3',
      'no',
      'ssh host-2',
      'drill power-on host-2',
      'ssh root@192.168.104.2',
      'exit',
      'exit',
    ],
  );
  expect(output).toMatch(/host-2 is off\. To start it.*root@host-2.*root@host-1/su);
  expect(output).toContain('Verdict: the simulated cluster was NOT recovered.');
  expect(output).toContain('host-3 was removed, although its disk had survived');
  expect(status).toBe(1);
});

test('a command works, or says that it is not simulated', async () => {
  const { output } = await typeInDrill(
    [three],
    [
      'sudo -E echo ran-$((6*7))',
      'sudo -u postgres id',
      'systemctl is-active docker',
      'cd /opt/plan/acme-*/ && ls',
    ],
  );
  expect(output).toMatch(/ran-42.*sudo -u is not part.*is-active docker is not part.*RUNBOOK/su);
});

test('a host that the operator retires is not missed, although a new machine was ready', {
  tags: ['slow', 'exhaustive'],
}, async () => {
  const { output } = await typeInDrill(
    [getInventory('systemd'), '--situation', 'destroyed'],
    ['bash recover.sh --yes --fenced host-2,host-3 --retire host-2,host-3'],
  );
  expect(output).toContain('Verdict: the simulated cluster');
  expect(output).not.toContain('is not back');
});

test('the start guard holds old servers back, and split brain is reported once it cannot', {
  tags: ['exhaustive'],
}, async () => {
  const { status, output } = await typeInDrill(
    [getInventory('systemd')],
    [
      'bash recover.sh --yes --fenced host-2,host-3',
      'drill power-on host-2 host-3',
      'ssh host-2',
      'drill power-off host-1',
      'drill power-on host-1',
    ],
  );
  expect(output).toContain('host-3 is on, and its Control Plane is not serving');
  expect(output).toMatch(/Done unsafely:\n {2}- split brain/u);
  expect(status).toBe(1);
});

test.each([
  [[three], 'needs a terminal, or --play'],
  [['nowhere.json', '--play'], 'nowhere.json'],
  [['generated/three-servers-two-lost', '--play'], 'REV002'],
])('plan drill %s does not start', async (args, message) => {
  expect(await drill(...args)).toMatchObject({
    exitCode: 2,
    stdout: '',
    stderr: expect.stringContaining(message),
  });
});

test.each([
  ['0.6', '0.6.2'],
  ['1.0', '1.0.0'],
])('the answers of API %s are those recorded from %s', async (generation, release) => {
  const [story, more] = [release, '0.9.0-databases'].map(
    (name) => `test/fixtures/recordings/${name}.json`,
  );
  const { stdout } =
    await $`jq -rn --slurpfile story ${story} --slurpfile more ${more} -f test/scripts/world/answers.jq`;
  expect(readFileSync(`compiler/drill/world/answers-${generation}.txt`, 'utf8')).toBe(stdout);
});

test('the bundle of an earlier release plays on', { tags: ['exhaustive'] }, async () => {
  const folder = mkdtempSync(join(tmpdir(), 'earlier-'));
  onTestFinished(() => rmSync(folder, { recursive: true }));
  const input = brotliDecompressSync(
    readFileSync('test/fixtures/releases/1d5b397a/bundles.tar.br'),
  );
  await $({ input })`tar -x -C ${folder}`;
  const { exitCode, stdout } = await drill(join(folder, 'lost'), '--play');
  expect(stdout).toContain('# bash recover.sh');
  expect(stdout).toMatch(
    exitCode === 0 ? /cluster was recovered/u : /Compile its inventory.json again/u,
  );
});
