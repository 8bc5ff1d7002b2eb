// Checks the restore plans of the fake world, and every document that verification, promotion and recover.sh judge, against their schemas.

import { execFileSync } from 'node:child_process';
import { existsSync, readFileSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { z } from 'zod';
import { Finding } from '../../compiler/drill/invariants.ts';
import { listSimulationDirectory, readHost, readWorld } from '../../compiler/drill/world.ts';
import { recoveryStateSchema } from '../../compiler/plan/recovery-state.ts';
import { restorePlanSchema } from '../../compiler/plan/restore-plan.ts';
import { databaseFacts, heldNode, holdAnswers, promotionRecord } from '../databases/facts.ts';

const schemas = {
  jq_assess_database: z.array(databaseFacts),
  jq_decide_hold: z.tuple([heldNode], holdAnswers),
  jq_print_next_step: z.tuple([recoveryStateSchema]),
  jq_conclude: z.tuple([recoveryStateSchema]),
};

/** Makes those functions of a script append their input to a file in the directory. */
export const recordFacts = (script: string, directory: string): string =>
  script.replace(
    new RegExp(`^(${Object.keys(schemas).join('|')})\\(\\) \\{$`, 'gmu'),
    (start, name) =>
      `${start} local input; IFS= read -rd '' input || true; printf '%s\\0' "\${input}" >>${join(directory, name)}; exec <<<"\${input}"`,
  );

function requireValid(schema: z.ZodType, subject: string, document: unknown): void {
  const { error } = schema.safeParse(document);
  if (error !== undefined) throw new Finding(`${subject}: ${z.prettifyError(error)}`);
}

/** Checks what has been recorded since the last call. */
export function checkFacts(directory: string): void {
  for (const [name, schema] of Object.entries(schemas)) {
    const file = join(directory, name);
    if (!existsSync(file)) continue;
    for (const input of readFileSync(file, 'utf8').split('\0').filter(Boolean)) {
      const parts = execFileSync('jq', ['--slurp', '.'], { input, encoding: 'utf8' });
      requireValid(schema, `the input of ${name}`, JSON.parse(parts));
    }
    rmSync(file);
  }
  for (const host of listSimulationDirectory('disk')) {
    const state = `disk/${host}${readHost(host, 'data')}/plan-recovery`;
    for (const plan of listSimulationDirectory(state).map((name) =>
      readWorld(`${state}/${name}/restore-plan.json`),
    ))
      if (plan !== '')
        requireValid(restorePlanSchema, `a restore plan on ${host}`, JSON.parse(plan));
  }
  const keys = `state/keys/${readWorld('state/current') || 'old'}`;
  for (const key of listSimulationDirectory(keys).filter((each) => each.includes('%promotions%')))
    requireValid(promotionRecord, key, JSON.parse(readWorld(`${keys}/${key}`)));
}
