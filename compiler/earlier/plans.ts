// Reads a plan.json that an earlier release wrote, in formats plan/1 to plan/8.

import { namedBecause } from '../cluster/quorum.ts';
import { asRecord } from '../io/json.ts';

type Json = Readonly<Record<string, unknown>>;

/**
 * Converts an older plan.json to the current format, which affects only `recovery.chosen` and `recovery.host`. Before
 * an incident, earlier releases wrote a plan.json for each server. Any one of those files converts to a plan.json for
 * the whole bundle.
 */
export function upgradePlan(plan: Json): Json {
  const recovery = asRecord(plan.recovery);
  const { hosts } = asRecord(plan.cluster);
  const hasStates = Array.isArray(hosts) && hosts.some((host) => asRecord(host).state != null);
  // Format plan/1 does not record how the recovery host was chosen, so that is inferred from `because` and the hosts'
  // states.
  const inferred = recovery.because === namedBecause ? 'named' : hasStates ? 'order' : 'each';
  const chosen = recovery.chosen ?? inferred;
  return {
    ...plan,
    recovery: { ...recovery, chosen, host: chosen === 'each' ? null : recovery.host },
  };
}
