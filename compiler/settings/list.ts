// Lists the settings in a plan.json under the keys that the inventory uses. The keys and their defaults come from the
// inventory's schema.

import {
  defaultDataDirectory,
  type HostText,
  type InventoryText,
  inventoryObject,
  omittedDefaults,
  serviceName,
} from '../inventory/schema.ts';
import { asRecord } from '../io/json.ts';
import { reconstructInventory } from '../plan/source.ts';
import { maskTargetPassword } from '../text/passwords.ts';

export interface Setting {
  /** The setting's key as the manual writes it, such as `before.keep` or `hosts[].ports.api`. */
  readonly key: string;
  /** The host that the setting belongs to, or null for a setting of the whole cluster. */
  readonly host: string | null;
  readonly value: unknown;
  readonly defaultValue: unknown;
  readonly isDefault: boolean;
}

type Omitted = typeof omittedDefaults.recovery;

/**
 * Returns the value of an optional recovery setting, or its default. plan.json has such a setting only if the inventory
 * sets it.
 */
export function getSetting<Key extends keyof Omitted>(
  recovery: { readonly [Each in Key]?: Omitted[Each] | undefined },
  key: Key,
): Omitted[Key] {
  return recovery[key] ?? omittedDefaults.recovery[key];
}

/** Reconstructs the inventory from a plan.json of any release. Returns null if the result is not a valid inventory. */
export function readInventory(plan: unknown): InventoryText | null {
  return inventoryObject.safeParse(JSON.parse(reconstructInventory(plan))).data ?? null;
}

/**
 * Lists every setting with its value and its default. A required setting has no default, so its own value counts as the
 * default.
 */
export function listSettings(inventory: InventoryText): readonly Setting[] {
  const { hosts, ...shared } = inventory;
  const { hosts: hostDefaults, ...defaults } = buildDefaultSettings(inventory);
  return [
    ...pairWithDefaults(shared, defaults, '', null),
    ...hosts.flatMap((host, index) =>
      pairWithDefaults(host, hostDefaults[index], 'hosts[].', host.id),
    ),
  ];
}

function buildDefaultSettings({ cluster, orchestrator, swarm, systemd, hosts }: InventoryText) {
  const keepRequiredFields = ({ id, addresses, mode }: HostText) => ({
    id,
    addresses,
    mode,
    dataDirectory: defaultDataDirectory[orchestrator],
  });
  const defaults = inventoryObject.parse({ cluster, hosts: hosts.map(keepRequiredFields) });
  const getService = (host: HostText) =>
    orchestrator === 'swarm' ? serviceName(swarm.stack, host) : systemd.unit;
  return {
    ...defaults,
    recovery: { ...defaults.recovery, ...omittedDefaults.recovery },
    before: { ...defaults.before, ...omittedDefaults.before },
    hosts: defaults.hosts.map((host) => ({ ...host, service: getService(host) })),
  };
}

/** Lists the settings in the object `values`, including nested ones, each with its counterpart in `defaults`. */
function pairWithDefaults(
  values: unknown,
  defaults: unknown,
  prefix: string,
  host: string | null,
): Setting[] {
  const [own, usual] = [asRecord(values), asRecord(defaults)];
  return [...new Set([...Object.keys(own), ...Object.keys(usual)])].flatMap((name) => {
    const key = prefix + name;
    const value = (name in own ? own[name] : usual[name]) ?? null;
    if (typeof value === 'object' && value !== null && !Array.isArray(value))
      return pairWithDefaults(value, usual[name], `${key}.`, host);
    const defaultValue = usual[name] ?? null;
    return {
      key,
      host,
      value,
      defaultValue,
      isDefault: formatValue(value) === formatValue(defaultValue),
    };
  });
}

/** Formats a setting's value as it would be written in an inventory. */
export function formatValue(value: unknown, key = ''): string {
  if (value === null || value === undefined) return 'unset';
  if (value === 'gone') return '"retired"';
  // Hide any password in a backup destination, which a plan.json of an earlier release can contain.
  return JSON.stringify(
    typeof value === 'string' ? maskTargetPassword(value, key.replace('before.', '')) : value,
  );
}
