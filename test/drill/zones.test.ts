// @module-tag slow

import { mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, expect, test } from 'vitest';
import { readRecord } from '../../compiler/record/read.ts';
import { buildTimeline } from '../../compiler/record/timeline.ts';
import { drill } from './play.ts';

const folder = mkdtempSync(join(tmpdir(), 'drill-zones-'));
afterAll(() => rmSync(folder, { recursive: true }));

const inventory = join(folder, 'inventory.json');
const hosts = ['frankfurt', 'frankfurt', 'london'].map((zone, index) => ({
  id: `host-${index + 1}`,
  addresses: [`192.168.104.${index + 1}`],
  mode: 'server',
  zone,
}));
writeFileSync(inventory, JSON.stringify({ cluster: 'acme', hosts }));

test('the record of a destroyed zone has the decision, the promotion, the dropped node and the verdict', {
  tags: ['exhaustive'],
}, async () => {
  const logs = join(folder, 'logs');
  const { exitCode, stdout, stderr } = await drill(
    inventory,
    '--lost',
    'frankfurt',
    '--situation',
    'destroyed',
    '--play',
    '--logs',
    logs,
  );
  expect(exitCode, stdout + stderr).toBe(0);
  const texts = readdirSync(logs).map((name) => readFileSync(join(logs, name), 'utf8'));
  expect(texts).toHaveLength(3);
  const { summaries, losses } = buildTimeline(
    texts.flatMap((text) => readRecord(text, 'log').entries),
  );
  expect(summaries).toMatchObject([
    { verdict: { isVerified: true, databases: [{ database: 'app', status: 'ok' }] } },
  ]);
  expect(summaries[0]?.events.map(({ text }) => text).join('\n')).toMatch(
    /replace host-1, replace host-2\nQuorum and the API were back.*\nPromoted \S+ on host-3 .*\nDropped node app:n\d/u,
  );
  expect(losses.map(({ text }) => text)).toContainEqual(expect.stringContaining('Dropped node'));
});

const withClients = [
  ...hosts,
  { id: 'host-4', addresses: ['192.168.104.4'], mode: 'client', zone: 'frankfurt' },
  { id: 'host-5', addresses: ['192.168.104.5'], mode: 'client', zone: 'london' },
];

async function expectZoneRecovery([orchestrator, situation]: readonly [string, string]) {
  const file = join(folder, `${orchestrator}.json`);
  writeFileSync(file, JSON.stringify({ cluster: 'acme', orchestrator, hosts: withClients }));
  const options = ['--lost', 'frankfurt', '--situation', situation, '--play'];
  const { exitCode, stdout, stderr } = await drill(file, ...options);
  expect(exitCode, stdout + stderr).toBe(0);
}

test('a lost zone with a client host is recovered', { tags: ['exhaustive'] }, () =>
  expectZoneRecovery(['swarm', 'return']),
);

test.for([
  ['swarm', 'destroyed'],
  ['systemd', 'return'],
  ['systemd', 'destroyed'],
] as const)('a zone with a client host on %s: %s', { tags: ['exhaustive'] }, expectZoneRecovery);

test('a zone is replaced from one seat while quorum holds', { tags: ['exhaustive'] }, async () => {
  const options = ['--lost', 'london', '--situation', 'destroyed', '--play', '--remote'];
  const { exitCode, stdout, stderr } = await drill(inventory, ...options);
  expect(exitCode, stdout + stderr).toBe(0);
  expect(stdout).toContain('Quorum is intact. All of this');
  expect(stdout.match(/\? Type \S+/gu)).toEqual(['? Type host-3:']);
});

test('one host returns, and another is replaced', { tags: ['exhaustive'] }, async () => {
  const { exitCode, stdout, stderr } = await drill(
    inventory,
    '--situation',
    'mixed',
    '--play',
    '--remote',
  );
  expect(exitCode, stdout + stderr).toBe(0);
  expect(stdout).toMatch(/brought host-2 back.*joined the new host-3/su);
});

test.each([
  [['--lost', 'london'], 'DRL003'],
  [['--logs', folder], 'DRL004'],
])('plan drill %s does not start', async (args, code) => {
  expect(await drill(inventory, '--play', ...args)).toMatchObject({
    exitCode: 2,
    stdout: '',
    stderr: expect.stringContaining(code),
  });
});
