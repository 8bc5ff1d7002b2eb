// Every alert links to a recipe that is in the same bundle.

import { describe, expect, test } from 'vitest';
import { parse } from 'yaml';
import { emitManual } from '../../../compiler/emit/manual.ts';
import { loadTemplates } from '../../../compiler/emit/templates.ts';
import { emitTriageAndMonitoring } from '../../../compiler/emit/triage.ts';
import { parseInventory } from '../../../compiler/inventory/parse.ts';
import { buildPlan } from '../../../compiler/plan/build.ts';

interface Rule {
  readonly alert: string;
  readonly annotations: { readonly runbook_url?: string };
}

const templates = loadTemplates();
const hosts = [1, 2, 3].map((number) => ({
  id: `host-${number}`,
  addresses: [`192.168.104.${number}`],
  mode: 'server',
  dataDirectory: '/data/pgedge/control-plane',
}));
/** The alerts about the API's certificates exist only with HTTPS. */
const api = { scheme: 'https', caCert: '/ca.crt', clientCert: '/a.crt', clientKey: '/a.key' };

describe.each(['swarm', 'systemd'])('on %s', (orchestrator) => {
  test('every alert links to a page and a section of the manual that exist', () => {
    const inventory = JSON.stringify({ cluster: 'acme', orchestrator, hosts, api });
    const parsed = parseInventory(inventory, 'inventory.json');
    if (!parsed.ok) throw new Error(JSON.stringify(parsed));
    const plan = buildPlan(parsed.inventory);
    const alerts = emitTriageAndMonitoring(plan, templates).find(
      ({ path }) => path === 'before/alerts.yml',
    );
    const rules: readonly Rule[] = parse(alerts?.text ?? '').groups[0].rules;
    const targets = emitManual(plan, templates).flatMap(({ path, text }) => [
      path,
      ...[...text.matchAll(/ id="(.*?)"/gu)].map(([, id]) => `${path}#${id}`),
    ]);

    expect(rules.length).toBeGreaterThan(25);
    const broken = rules
      .filter(({ annotations }) => !targets.includes(annotations.runbook_url ?? ''))
      .map(({ alert, annotations }) => `${alert}: ${annotations.runbook_url}`);
    expect(broken).toEqual([]);
  });
});
