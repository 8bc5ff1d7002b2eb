// Usage: emit.ts DIRECTORY
// Writes triage.sh, watch.sh and the alert rules of each variant of a three-server cluster to
// DIRECTORY/VARIANT. The scripts look for programs in DIRECTORY/tools first.

import { mkdirSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { loadTemplates } from '../../compiler/emit/templates.ts';
import { emitTriageAndMonitoring } from '../../compiler/emit/triage.ts';
import { parseInventory } from '../../compiler/inventory/parse.ts';
import { sha256 } from '../../compiler/io/sha256.ts';
import { buildPlan } from '../../compiler/plan/build.ts';
import type { Plan } from '../../compiler/plan/ir.ts';
import { toolPath } from '../../compiler/tools/tool.ts';

const [, , directory = ''] = process.argv;
const templates = loadTemplates();
const hosts = [1, 2, 3].map((number) => ({
  id: `host-${number}`,
  addresses: [`192.168.104.${number}`],
  mode: 'server',
}));

function planWith(settings: object): Plan {
  const recovery = { tools: { directory: join(directory, 'tools') } };
  const text = JSON.stringify({ cluster: 'acme', hosts, recovery, ...settings });
  const parsed = parseInventory(text, 'inventory.json');
  if (!parsed.ok) throw new Error(JSON.stringify(parsed));
  return buildPlan(parsed.inventory);
}

function write(variant: string, path: string, text: string): void {
  const file = join(directory, variant, path);
  mkdirSync(dirname(file), { recursive: true });
  writeFileSync(file, text, { mode: 0o755 });
}

const jqText = '#!/bin/sh\nexec /usr/bin/jq "$@"\n';
const jq = {
  name: 'jq',
  architecture: process.arch === 'arm64' ? 'arm64' : 'amd64',
  version: '1.6',
  sha256: sha256(jqText),
} as const;
write('bundled-jq', toolPath(jq), jqText);
write('bundled-jq', 'SHA256SUMS', '');

const apiFiles = {
  caCert: '/etc/ca.crt',
  clientCert: '/etc/client.crt',
  clientKey: '/etc/client.key',
};
const variants = {
  default: planWith({}),
  'bundled-jq': { ...planWith({}), tools: [jq] },
  'two-servers': planWith({ hosts: hosts.slice(0, 2) }),
  client: planWith({
    hosts: [...hosts, { id: 'host-4', addresses: ['192.168.104.4'], mode: 'client' }],
  }),
  'wrong-ports': planWith({
    hosts: [{}, { etcdPeer: 2381 }, { etcdClient: 2378 }].map((ports, at) => ({
      ...hosts[at],
      ports,
    })),
  }),
  https: planWith({ api: { scheme: 'https', ...apiFiles } }),
  'off-host': planWith({
    before: { rsync: '/backup/', allowUnencrypted: true, schedule: 'hourly' },
  }),
  'stack-file': planWith({ swarm: { stackFile: '/etc/stack.yaml' } }),
  systemd: planWith({
    orchestrator: 'systemd',
    hosts: hosts.map((host) => ({ ...host, dataDirectory: '/data/pgedge/control-plane' })),
  }),
};
for (const [variant, plan] of Object.entries(variants)) {
  for (const { path, text } of emitTriageAndMonitoring(plan, templates)) write(variant, path, text);
}
