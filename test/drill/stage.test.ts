// @module-tag slow

import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { assert, expect, onTestFinished, test } from 'vitest';
import { loadBundle } from '../../compiler/drill/bundle.ts';
import { openSandbox } from '../../compiler/drill/sandbox.ts';
import { chooseIncident, getBundleDirectory, setUpDrill } from '../../compiler/drill/stage.ts';
import { readWorld, runOnHost } from '../../compiler/drill/world.ts';

/** Sets up a drill of a cluster with three servers. */
async function stage(hostCount: number, settings: object = {}) {
  const folder = mkdtempSync(join(tmpdir(), 'drill-stage-'));
  onTestFinished(() => rmSync(folder, { recursive: true }));
  const hosts = Array.from({ length: hostCount }, (_, index) => ({
    id: `host-${index + 1}`,
    addresses: [`192.168.104.${index + 1}`],
    mode: index < 3 ? 'server' : 'client',
  }));
  const file = join(folder, 'inventory.json');
  writeFileSync(file, JSON.stringify({ cluster: 'acme', hosts, ...settings }));
  const bundle = await loadBundle(file, [], 'return');
  const sandbox = await openSandbox();
  assert(bundle.ok && sandbox.ok);
  onTestFinished(sandbox.close);
  setUpDrill(bundle, chooseIncident(bundle, 'return'));
  return { hosts, plan: bundle.plan };
}

test('the sample database of a large cluster runs on the servers and on ten client hosts', {
  tags: ['exhaustive'],
}, async () => {
  const { hosts } = await stage(20);

  const { instances } = JSON.parse(readWorld('state/database/app.json'));
  expect(new Set(instances.map(({ host_id }: { host_id: string }) => host_id))).toEqual(
    new Set(hosts.slice(0, 13).map(({ id }) => id)),
  );
});

test("a host has both the bundle and its own files in /opt, such as the API's certificates", async () => {
  const [caCert, clientCert, clientKey] = ['ca.crt', 'client.crt', 'client.key'].map(
    (name) => `/opt/pgedge/control-plane/${name}`,
  );
  const { plan } = await stage(3, { api: { scheme: 'https', caCert, clientCert, clientKey } });
  const command = `test -f ${caCert} && test -f ${getBundleDirectory(plan)}/recover.sh`;
  expect(runOnHost('host-1', command)).toMatchObject({ status: 0, output: '' });
});
