// @module-tag slow

import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { assert, expect, onTestFinished, test } from 'vitest';
import { loadBundle } from '../../compiler/drill/bundle.ts';
import { openSandbox } from '../../compiler/drill/sandbox.ts';
import { chooseIncident, setUpDrill } from '../../compiler/drill/stage.ts';
import { readWorld } from '../../compiler/drill/world.ts';

test('the sample database of a large cluster runs on the servers and on ten client hosts', async () => {
  const folder = mkdtempSync(join(tmpdir(), 'drill-stage-'));
  onTestFinished(() => rmSync(folder, { recursive: true }));
  const hosts = Array.from({ length: 20 }, (_, index) => ({
    id: `host-${index + 1}`,
    addresses: [`192.168.104.${index + 1}`],
    mode: index < 3 ? 'server' : 'client',
  }));
  writeFileSync(join(folder, 'inventory.json'), JSON.stringify({ cluster: 'acme', hosts }));
  const bundle = await loadBundle(join(folder, 'inventory.json'), []);
  const sandbox = await openSandbox();
  assert(bundle.ok && sandbox.ok);
  onTestFinished(sandbox.close);

  setUpDrill(bundle, chooseIncident(bundle, 'return'));

  const { instances } = JSON.parse(readWorld('state/database/app.json'));
  expect(new Set(instances.map(({ host_id }: { host_id: string }) => host_id))).toEqual(
    new Set(hosts.slice(0, 13).map(({ id }) => id)),
  );
});
