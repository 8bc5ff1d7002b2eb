// Rules for the hosts' zones.

import { assessQuorum } from '../../cluster/quorum.ts';
import type { Diagnostic } from '../../diagnostics/diagnostic.ts';
import { listZoneRisks } from '../zone-risks.ts';
import { type Draft, findDuplicates, type Reporter, type Rule } from './draft.ts';

export const zoneRules: readonly Rule[] = [checkZoneNames, checkZoneRisks];

/**
 * Rejects a name that is both a host and a zone, because --lost would be ambiguous. The check runs even without --lost,
 * so that the clash is found before an incident.
 */
function checkZoneNames({ hosts }: Draft, report: Reporter): readonly Diagnostic[] {
  const ids = new Set(hosts.map(({ id }) => id));
  const clashing = hosts.filter(({ zone }) => zone && ids.has(zone));
  const repeated = new Set(
    findDuplicates(clashing, ({ zone }) => zone ?? undefined).map(({ host }) => host),
  );
  return clashing
    .filter((host) => !repeated.has(host))
    .map(({ index, zone }) =>
      report('INV067', ['hosts', index, 'zone'], {
        what: `"${zone}" is both a host and a zone`,
        why: `--lost ${zone} could mean either.`,
        remedy: 'Rename the zone.',
      }),
    );
}

function checkZoneRisks(draft: Draft, report: Reporter): readonly Diagnostic[] {
  const hosts = draft.hosts.flatMap(({ id, mode, state, zone, addresses }) =>
    id && mode && addresses && state !== undefined && zone !== undefined
      ? { id, mode, state, zone, addresses }
      : [],
  );
  const { rsync, rclone } = draft.before;
  if (hosts.length < draft.hosts.length || rsync === undefined || rclone === undefined) return [];
  // During an incident, skip advice on how hosts are spread over zones, because it would distract. A host without a
  // zone is still reported, because `--lost ZONE` would miss that host.
  const isIncident = assessQuorum({ hosts }).verdict === 'lost';
  return listZoneRisks({ hosts, before: { rsync, rclone } }, draft.recovery.acceptZoneLoss)
    .filter(({ code }) => !isIncident || code === 'INV068')
    .map(({ code, host, ...words }) => {
      const index = hosts.findIndex(({ id }) => id === host);
      const acceptance =
        code === 'INV069' ? ' To accept the risk, list the zone in recovery.acceptZoneLoss.' : '';
      return report(code, ['hosts', index, code === 'INV068' ? 'id' : 'zone'], {
        ...words,
        remedy: words.remedy + acceptance,
      });
    });
}
