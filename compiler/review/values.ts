// Compares the values in two plan.json files.

import { asRecord } from '../io/json.ts';

/**
 * A value that differs between two plan.json files. `before` is null if the value was added, and `after` is null if it
 * was removed.
 */
export interface ValueChange {
  /** A readable name for the value, such as `host-2: address`. */
  readonly name: string;
  readonly before: string | null;
  readonly after: string | null;
}

/**
 * A dummy value that is added to every host before two plan.json files are compared. An added or removed host then
 * shows up as a changed value.
 */
export const hostPresence = 'in the cluster';

/**
 * Lists the values that differ between two plan.json files. Their lists of scripts are skipped, because diff.ts
 * compares the scripts themselves.
 */
export function listChangedValues(before: unknown, after: unknown): readonly ValueChange[] {
  const [old, now] = [flattenPlan(before), flattenPlan(after)];
  const names = [...new Set([...old.keys(), ...now.keys()])];
  return names.flatMap((name) => {
    const [a, b] = [old.get(name) ?? [], now.get(name) ?? []];
    const removed = a.filter((each) => !b.includes(each));
    const added = b.filter((each) => !a.includes(each));
    if (removed.length + added.length === 0) {
      return a.join() === b.join()
        ? []
        : [{ name: `${name} (order)`, before: a.join(', '), after: b.join(', ') }];
    }
    return Array.from({ length: Math.max(removed.length, added.length) }, (_, at) => ({
      name,
      before: removed[at] ?? null,
      after: added[at] ?? null,
    }));
  });
}

/** Flattens a plan.json into a map from readable names to values. An array becomes one name with several values. */
function flattenPlan(plan: unknown): ReadonlyMap<string, readonly string[]> {
  const values = new Map<string, readonly string[]>();
  const { cluster, recovery, quorum, ...rest } = asRecord(plan);
  const { hosts, ...others } = asRecord(cluster);
  for (const host of Array.isArray(hosts) ? hosts : []) {
    const { id, ...own } = asRecord(host);
    values.set(`${id}`, [hostPresence]);
    addFlattenedFields(values, `${id}: `, own);
  }
  addFlattenedFields(values, 'cluster ', others);
  addFlattenedFields(values, 'recovery ', asRecord(recovery));
  addFlattenedFields(values, 'quorum ', asRecord(quorum));
  if (typeof rest.inventory === 'string') {
    values.set('inventory digest', [rest.inventory.slice(0, 12)]);
  }
  if (typeof rest.runDigest === 'string') values.set('run digest', [rest.runDigest.slice(0, 12)]);
  for (const key of ['format', 'compiler', 'name']) {
    if (key in rest) values.set(`plan ${key}`, [formatJsonValue(rest[key])]);
  }
  return values;
}

/** Adds each field of the object `given` to `values`, under its name with `prefix`. Nested fields get dotted names. */
function addFlattenedFields(
  values: Map<string, readonly string[]>,
  prefix: string,
  given: Readonly<Record<string, unknown>>,
): void {
  for (const [key, value] of Object.entries(given)) {
    if (Array.isArray(value)) {
      values.set(`${prefix}${key === 'addresses' ? 'address' : key}`, value.map(formatJsonValue));
    } else if (typeof value === 'object' && value !== null) {
      addFlattenedFields(values, `${prefix}${key}.`, asRecord(value));
    } else {
      values.set(`${prefix}${key}`, [formatJsonValue(value)]);
    }
  }
}

function formatJsonValue(value: unknown): string {
  return value === null ? 'none' : typeof value === 'string' ? value : JSON.stringify(value);
}
