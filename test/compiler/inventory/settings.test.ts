// @module-tag slow
// The orchestrator and backup settings.

import { execFileSync, spawnSync } from 'node:child_process';
import { mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { describe, expect, onTestFinished, test } from 'vitest';
import { formatDiagnostics } from '../../../compiler/diagnostics/format.ts';
import { parseInventory } from '../../../compiler/inventory/parse.ts';
import { exampleRecipient } from '../../../compiler/inventory/schema.ts';

function parse(settings: object, hostSettings: object = {}) {
  const hosts = [1, 2, 3].map((n) => ({
    id: `host-${n}`,
    addresses: [`10.0.0.${n}`],
    mode: 'server',
    ...hostSettings,
  }));
  const text = JSON.stringify({ cluster: 'acme', hosts, ...settings });
  const result = parseInventory(text, 'inventory.json');
  return {
    host: result.ok ? result.inventory.hosts[0] : null,
    codes: [...new Set(result.diagnostics.map(({ code }) => code))],
    output: formatDiagnostics(result.diagnostics, {
      colour: false,
      sources: new Map([['inventory.json', text]]),
    }),
  };
}

describe('systemd', () => {
  const orchestrator = 'systemd';

  test('has its own defaults, which can be overridden', () => {
    expect(parse({ orchestrator }).host).toMatchObject({
      dataDirectory: '/var/lib/pgedge-control-plane',
      service: 'pgedge-control-plane.service',
    });
    expect(
      parse({ orchestrator, systemd: { unit: 'cp@a.service' } }, { dataDirectory: '/srv/cp' }).host,
    ).toMatchObject({ dataDirectory: '/srv/cp', service: 'cp@a.service' });
  });

  test('needs no stack file after a total loss', () => {
    const recovery = { snapshot: { source: 'saved', path: '/root/etcd.db' } };
    expect(parse({ recovery }, { state: 'replaced' }).codes).toEqual(['INV039']);
    expect(parse({ recovery, orchestrator }, { state: 'replaced' }).codes).toEqual([]);
  });

  test.each([
    [{ systemd: { unit: 'cp.service' } }, {}, 'INV057'],
    [{ orchestrator, recovery: { deadlines: { swarm: 5 } } }, {}, 'INV057'],
    [{ orchestrator }, { service: 'stack_host' }, 'INV057'],
    [{ orchestrator, systemd: { unit: '--now.service' } }, {}, 'INV008'],
    [{ orchestrator, systemd: { configFile: '/etc' } }, {}, 'INV056'],
  ])('rejects %j with hosts %j', (settings, hostSettings, code) => {
    expect(parse(settings, hostSettings).codes).toEqual([code]);
  });
});

describe('backup recipients', () => {
  const identity = execFileSync('age-keygen', { encoding: 'utf8', stdio: 'pipe' });
  const check = (key: string) => parse({ before: { rclone: 's3:acme', recipients: [key] } });

  test('an age key is accepted, but not with any one character mistyped', () => {
    const key = /age1\w+/u.exec(identity)?.[0] ?? '';
    expect(check(key).codes).toEqual([]);
    for (const [index, letter] of [...key].entries()) {
      expect(check([...key].with(index, letter === 'q' ? 'p' : 'q').join('')).codes).toEqual([
        'INV015',
      ]);
    }
  });

  test.each([
    ['ed25519', '256'],
    ['rsa', '2048'],
    ['rsa', '1024'],
    ['ecdsa', '256'],
  ])('agrees with age about SSH %s-%s keys', (type, bits) => {
    const directory = mkdtempSync(join(tmpdir(), 'plan-key-'));
    onTestFinished(() => rmSync(directory, { recursive: true }));
    execFileSync('ssh-keygen', [
      '-t',
      type,
      '-b',
      bits,
      '-N',
      '',
      '-C',
      '',
      '-f',
      join(directory, 'key'),
    ]);
    const key = readFileSync(join(directory, 'key.pub'), 'utf8').trim();
    for (const candidate of [key, `${key} ops@example.com`, key.slice(0, -8)]) {
      const { status } = spawnSync('age', ['-r', candidate], { input: '' });
      expect(check(candidate).codes).toEqual(status === 0 ? [] : ['INV015']);
    }
  });

  test('the documented example is rejected', () => {
    expect(check(exampleRecipient).output).toContain(
      'error[INV015]: this recipient is the example',
    );
  });

  test('a private key is rejected without being printed', () => {
    const { codes, output } = check(/AGE-SECRET\S+/u.exec(identity)?.[0] ?? '');
    expect(codes).toEqual(['INV015']);
    expect(output).not.toContain('AGE-SECRET');
  });
});
