// Builds minimal valid inventories, and their plans, from a short description.

import type { Host, HostState } from '../../compiler/cluster/hosts.ts';
import { summarizeScript } from '../../compiler/emit/parts.ts';
import type { ScriptSummaries } from '../../compiler/emit/runbook/runbook.ts';
import { createScriptEmitter } from '../../compiler/emit/scripts/script.ts';
import { loadTemplates } from '../../compiler/emit/templates.ts';
import { parseInventory } from '../../compiler/inventory/parse.ts';
import type { Inventory } from '../../compiler/inventory/schema.ts';
import { buildPlan } from '../../compiler/plan/build.ts';
import type { Plan } from '../../compiler/plan/ir.ts';
import { formatCommand, listCommands } from '../../compiler/plan/steps.ts';

/** States of server hosts s-1, s-2 ..., and of client hosts c-1, c-2 ...; `-` is not declared. */
export interface World {
  readonly cluster?: string;
  readonly servers: readonly (HostState | '-')[];
  readonly clients?: readonly (HostState | '-')[];
  readonly recovery?: Readonly<Record<string, unknown>>;
  readonly swarm?: Readonly<Record<string, unknown>>;
  readonly before?: Readonly<Record<string, unknown>>;
}

/** The text of such an inventory, its hosts in the order given by `arrange`. */
export function inventoryText(
  world: World,
  arrange: <T>(hosts: readonly T[]) => readonly T[] = (hosts) => hosts,
): string {
  const host = (mode: Host['mode'], net: number) => (state: HostState | '-', index: number) => ({
    id: `${mode.charAt(0)}-${index + 1}`,
    addresses: [`10.0.${net}.${index + 1}`],
    mode,
    ...(state === '-' ? {} : { state }),
  });
  const hosts = [
    ...world.servers.map(host('server', 1)),
    ...(world.clients ?? []).map(host('client', 2)),
  ];
  const { cluster = 'acme', recovery = {}, swarm = {}, before = {} } = world;
  return JSON.stringify({ cluster, swarm, recovery, before, hosts: arrange(hosts) }, null, 2);
}

/** The inventory of a world. Throws where it is refused. */
export function inventoryOf(world: World): Inventory {
  const parsed = parseInventory(inventoryText(world), 'world.json');
  if (!parsed.ok) throw new Error(parsed.diagnostics.map(({ what }) => what).join('; '));
  return parsed.inventory;
}

export function planOf(world: World): Plan {
  return buildPlan(inventoryOf(world));
}

/** The commands of the expected recovery, in order. */
export function expectedCommands(plan: Plan): readonly string[] {
  return listCommands(plan)
    .filter(({ when }) => when === 'always')
    .map(formatCommand);
}

/** The text of each script of a plan, by its path. */
export function scriptTexts(plan: Plan): ReadonlyMap<string, string> {
  const emitScript = createScriptEmitter(plan, loadTemplates()).emit;
  return new Map(plan.scripts.map((script) => [script.path, emitScript(script).text]));
}

/** What the scripts for a plan say about themselves. */
export function pagesOf(plan: Plan): ScriptSummaries {
  const scripts = plan.scripts.map(createScriptEmitter(plan, loadTemplates()).emit);
  return new Map(
    scripts.map(({ path, text, irreversible }) => [
      path,
      { ...summarizeScript(text), irreversible },
    ]),
  );
}
