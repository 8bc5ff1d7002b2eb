// Reads a plan.json that an earlier release wrote, in formats plan/1 to plan/8.

import { namedBecause } from '../cluster/quorum.ts';
import { asRecord } from '../io/json.ts';

type Json = Readonly<Record<string, unknown>>;

/**
 * Converts an older plan.json to the current format. Only `recovery.chosen` and `recovery.host` change.
 * Before an incident, earlier releases wrote one plan.json for each possible recovery host. The converted plan.json
 * names no recovery host, so any one of those files can stand for the whole bundle.
 */
export function upgradePlan(plan: Json): Json {
  const recovery = asRecord(plan.recovery);
  const { hosts } = asRecord(plan.cluster);
  const hasStates = Array.isArray(hosts) && hosts.some((host) => asRecord(host).state != null);
  // Format plan/1 does not record how the recovery host was chosen, so infer it. The host is `named` in the inventory,
  // or picked by `order` during an incident (when hosts have states). Otherwise `each` server is a candidate.
  const inferred = recovery.because === namedBecause ? 'named' : hasStates ? 'order' : 'each';
  const chosen = recovery.chosen ?? inferred;
  return {
    ...plan,
    recovery: { ...recovery, chosen, host: chosen === 'each' ? null : recovery.host },
  };
}
