// Lists all values from which a bundle's scripts are generated, one line for each setting and for each host.

import type { Plan } from '../plan/ir.ts';
import { formatValue, listSettings, readInventory } from '../settings/list.ts';

export interface PlanValue {
  /** Such as `setting before.keep` or `host host-1`. */
  readonly name: string;
  readonly text: string;
}

/**
 * Returns one line for each setting, for quorum and for each host. A host's line leaves out the settings that have
 * their default values.
 */
export function listPlanValues(plan: Plan): readonly PlanValue[] {
  const inventory = readInventory(plan);
  if (inventory === null) throw new Error('the values in plan.json do not form a valid inventory');
  const unusedKeys = inventory.orchestrator === 'swarm' ? /^systemd\./u : /\bswarm\b/u;
  const settings: PlanValue[] = [];
  const ofHost = new Map(inventory.hosts.map(({ id }) => [id, [] as string[]]));
  for (const { key, host, value, isDefault } of listSettings(inventory)) {
    if (unusedKeys.test(key)) continue;
    const name = key.replace('hosts[].', '');
    if (host === null) settings.push({ name: `setting ${key}`, text: formatValue(value, key) });
    else if (!isDefault || name === 'addresses' || name === 'mode')
      ofHost.get(host)?.push(`${name}=${formatValue(value, key)}`);
  }
  return [
    ...settings,
    { name: 'quorum', text: `${plan.quorum.threshold} of ${plan.quorum.servers.join(', ')}` },
    ...[...ofHost].map(([id, values]) => ({ name: `host ${id}`, text: values.join(' ') })),
  ];
}
