import { createDiagnostic, type Diagnostic } from '../../diagnostics/diagnostic.ts';
import type { Locate } from '../json.ts';
import { type Draft, markHostsLost, type Reporter } from './draft.ts';
import { identityRules } from './identity.ts';
import { networkRules } from './network.ts';
import { orchestratorRules } from './orchestrator.ts';
import { pathRules } from './paths.ts';
import { quorumRules } from './quorum.ts';
import { sizeRules } from './size.ts';
import { snapshotRules } from './snapshot.ts';
import { zoneRules } from './zones.ts';

const rules = [
  ...sizeRules,
  ...identityRules,
  ...networkRules,
  ...orchestratorRules,
  ...pathRules,
  ...quorumRules,
  ...snapshotRules,
  ...zoneRules,
];

/**
 * Runs every rule that involves several fields, and returns the problems unsorted. The running time is linear in the
 * number of hosts.
 */
export function checkInventoryRules(
  draft: Draft,
  file: string,
  locate: Locate,
): readonly Diagnostic[] {
  const report: Reporter = (code, path, words) =>
    createDiagnostic(code, [file, path && locate(path)], words);
  const known = { ...draft, hosts: markHostsLost(draft.hosts, draft.lost) };
  return rules.flatMap((rule) => rule(known, report));
}
