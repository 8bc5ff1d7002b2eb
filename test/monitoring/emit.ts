// INVENTORY FOLDER: writes recover.sh, triage.sh and watch.sh of that inventory there, without the rest of the bundle.

import { mkdirSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { assessQuorum, listRecoveryCandidates } from '../../compiler/cluster/quorum.ts';
import { emitRecover } from '../../compiler/emit/scripts/recover.ts';
import { loadTemplates } from '../../compiler/emit/templates.ts';
import { emitTriage } from '../../compiler/emit/triage.ts';
import { parseInventory } from '../../compiler/inventory/parse.ts';
import { buildPlan } from '../../compiler/plan/build.ts';

const [, , file = '', folder = ''] = process.argv;
const parsed = parseInventory(readFileSync(file, 'utf8'), file);
if (!parsed.ok) throw new Error(JSON.stringify(parsed.diagnostics));
const [choice] = listRecoveryCandidates(parsed.inventory);
if (choice === undefined) throw new Error('no recovery host');
const plan = buildPlan(parsed.inventory, assessQuorum(parsed.inventory), choice);
const templates = loadTemplates();
mkdirSync(join(folder, 'before'), { recursive: true });
for (const { path, text, mode } of [emitRecover(plan, templates), ...emitTriage(plan, templates)]) {
  writeFileSync(join(folder, path), text, { mode });
}
