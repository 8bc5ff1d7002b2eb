// Reads a plan.json that an earlier release wrote, in formats plan/1 to plan/8.

import { namedBecause } from '../cluster/quorum.ts';
import { asRecord } from '../io/json.ts';

type Json = Readonly<Record<string, unknown>>;

/**
 * Converts an older plan.json to the current format. Only `recovery.chosen` and `recovery.host` change. A bundle that
 * an earlier release compiled before an incident has one plan.json for each server. Converting any of them gives a
 * plan.json for the whole bundle.
 */
export function upgradePlan(plan: Json): Json {
  const recovery = asRecord(plan.recovery);
  const { hosts } = asRecord(plan.cluster);
  const hasStates = Array.isArray(hosts) && hosts.some((host) => asRecord(host).state != null);
  // Format plan/1 does not record how the recovery host was chosen. Infer that from the field `recovery.because` and
  // the hosts' states.
  const inferred = recovery.because === namedBecause ? 'named' : hasStates ? 'order' : 'each';
  const chosen = recovery.chosen ?? inferred;
  return {
    ...plan,
    recovery: { ...recovery, chosen, host: chosen === 'each' ? null : recovery.host },
  };
}
