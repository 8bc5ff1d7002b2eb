// Reads the plans of formats plan/1 to plan/8.

import { namedBecause } from '../cluster/quorum.ts';
import { asRecord } from '../io/json.ts';

type Json = Readonly<Record<string, unknown>>;

/**
 * Converts `recovery.chosen` and `recovery.host` of an older plan.json to the current format. No other value has been
 * renamed. A bundle that was compiled before an incident used to have a plan.json for each server. Any one of those
 * files now describes the whole bundle.
 */
export function upgradePlan(plan: Json): Json {
  const recovery = asRecord(plan.recovery);
  const { hosts } = asRecord(plan.cluster);
  const hasStates = Array.isArray(hosts) && hosts.some((host) => asRecord(host).state != null);
  // plan/1 has no `chosen`, so the choice is inferred from the text of `because`.
  const inferred = recovery.because === namedBecause ? 'named' : hasStates ? 'order' : 'each';
  const chosen = recovery.chosen ?? inferred;
  return {
    ...plan,
    recovery: { ...recovery, chosen, host: chosen === 'each' ? null : recovery.host },
  };
}
