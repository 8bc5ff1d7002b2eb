// Lists the settings of a plan in the inventory's terms. The keys and their defaults come from the schema.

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
  /** As in the inventory's reference, such as `before.keep` or `hosts[].ports.api`. */
  readonly key: string;
  /** Null unless it is a setting of one host. */
  readonly host: string | null;
  readonly value: unknown;
  readonly defaultValue: unknown;
  readonly isDefault: boolean;
}

type Omitted = typeof omittedDefaults.recovery;

/**
 * Returns the value of a setting that plan.json omits unless the inventory sets it, or its default if it is omitted.
 */
export function getSetting<Key extends keyof Omitted>(
  recovery: { readonly [Each in Key]?: Omitted[Each] | undefined },
  key: Key,
): Omitted[Key] {
  return recovery[key] ?? omittedDefaults.recovery[key];
}

/** Reconstructs the inventory from a plan of any release. Returns null if the result is not a valid inventory. */
export function readInventory(plan: unknown): InventoryText | null {
  return inventoryObject.safeParse(JSON.parse(reconstructInventory(plan))).data ?? null;
}

/**
 * Lists every setting with its default. A required key has no default, and is reported as if its value were the
 * default.
 */
export function listSettings(inventory: InventoryText): readonly Setting[] {
  const { hosts, ...shared } = inventory;
  const { hosts: hostDefaults, ...defaults } = buildDefaults(inventory);
  return [
    ...compare(shared, defaults, '', null),
    ...hosts.flatMap((host, index) => compare(host, hostDefaults[index], 'hosts[].', host.id)),
  ];
}

function buildDefaults({ cluster, orchestrator, swarm, systemd, hosts }: InventoryText) {
  const toRequired = ({ id, addresses, mode }: HostText) => ({
    id,
    addresses,
    mode,
    dataDirectory: defaultDataDirectory[orchestrator],
  });
  const defaults = inventoryObject.parse({ cluster, hosts: hosts.map(toRequired) });
  const getService = (host: HostText) =>
    orchestrator === 'swarm' ? serviceName(swarm.stack, host) : systemd.unit;
  return {
    ...defaults,
    recovery: { ...defaults.recovery, ...omittedDefaults.recovery },
    before: { ...defaults.before, ...omittedDefaults.before },
    hosts: defaults.hosts.map((host) => ({ ...host, service: getService(host) })),
  };
}

function compare(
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
      return compare(value, usual[name], `${key}.`, host);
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

/** Spells a value as an inventory does. */
export function formatValue(value: unknown, key = ''): string {
  if (value === null || value === undefined) return 'unset';
  if (value === 'gone') return '"retired"';
  // The destination of backups in a stored plan can contain a password.
  return JSON.stringify(
    typeof value === 'string' ? maskTargetPassword(value, key.replace('before.', '')) : value,
  );
}
