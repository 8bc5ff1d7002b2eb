// @module-tag slow

import { expect, test } from 'vitest';
import { buildGuideRows } from '../../../compiler/emit/runbook/guide.ts';
import { loadTemplates } from '../../../compiler/emit/templates.ts';
import { planOf, type World } from '../inventories.ts';

const templates = loadTemplates();
const saved = { snapshot: { source: 'saved', path: '/b/s.db' } };
const swarm = { stackFile: '/root/s.yaml' };

test.each<readonly [string, World]>([
  ['three servers', { servers: ['alive', 'returning', 'returning'] }],
  [
    'clients, and every way',
    {
      servers: ['alive', 'returning', 'replaced', 'gone', 'lost'],
      clients: ['alive', 'lost', 'replaced'],
    },
  ],
  [
    'the guide',
    { servers: ['alive', 'lost', 'lost'], recovery: { rejoin: 'guide', restart: 'none' } },
  ],
  ['a single server', { servers: ['replaced'], recovery: saved, swarm }],
  ['everything else gone', { servers: ['alive', 'gone', 'gone'], clients: ['gone'] }],
  [
    'nothing rewritten',
    { servers: ['alive', 'lost'], recovery: { rewriteMembership: 'skip', tokenWindow: 0 } },
  ],
  ['undeclared', { servers: ['-', '-', '-'], clients: ['-'] }],
])('every section of the guide has its scripts or a reason: %s', (_, world) => {
  const rows = buildGuideRows(planOf(world), templates);
  const guide = rows.map((row) => row.guide);
  expect(guide).toHaveLength(32);
  expect(guide).toEqual([...guide].sort());
  for (const { scripts, because } of rows) {
    expect([scripts.length > 0, because.length]).toEqual([
      scripts.length > 0,
      scripts.length > 0 ? 0 : 1,
    ]);
    expect(because).not.toContain('');
  }
});
