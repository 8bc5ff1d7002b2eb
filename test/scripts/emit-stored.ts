// Emits the bundle of an inventory that only a stored plan may have. Usage: emit-stored.ts INVENTORY DIRECTORY

import { readFileSync, writeFileSync } from 'node:fs';
import { createProgram } from '../../compiler/cli/program.ts';
import { buildPlan } from '../../compiler/plan/build.ts';
import { parseStoredInventory } from '../../compiler/plan/source.ts';
import { unwrap } from '../tools/unwrap.ts';

const [file = '', directory = ''] = process.argv.slice(2);
const { inventory } = unwrap(parseStoredInventory(readFileSync(file, 'utf8'), file));
const plan = `${file}.plan`;
writeFileSync(plan, JSON.stringify(buildPlan(inventory)));
await createProgram().parseAsync(['emit', plan, '--out', directory, '--no-lint'], { from: 'user' });
