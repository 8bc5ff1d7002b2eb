// Rules for host ids and machine ids.

import { listZones } from '../../cluster/zones.ts';
import type { Diagnostic } from '../../diagnostics/diagnostic.ts';
import {
  type Draft,
  findDuplicates,
  formatHostName,
  listHostIds,
  listUnknownLostNames,
  normalizeAddress,
  type Reporter,
  type Rule,
} from './draft.ts';

export const identityRules: readonly Rule[] = [
  checkUniqueIds,
  checkUniqueMachineIds,
  checkNamesInLostOption,
];

function checkUniqueIds(draft: Draft, report: Reporter): readonly Diagnostic[] {
  return findDuplicates(draft.hosts, ({ id }) => id).map(({ host, first, key }) =>
    report('INV020', ['hosts', host.index, 'id'], {
      what: `hosts[${host.index}] has the same id "${key}" as hosts[${first.index}]`,
      why: 'Scripts and the Control Plane identify a host only by its id.',
      remedy: 'Use the PGEDGE_HOST_ID of each host, or remove the duplicate host.',
    }),
  );
}

/** Rejects a duplicate machine id, unless the two hosts share an address and thus run on the same machine. */
function checkUniqueMachineIds(draft: Draft, report: Reporter): readonly Diagnostic[] {
  return findDuplicates(draft.hosts, ({ machineId }) => machineId ?? undefined)
    .filter(({ host, first }) => {
      const theirs = new Set((first.addresses ?? []).map(normalizeAddress));
      return !(host.addresses ?? []).some((address) => theirs.has(normalizeAddress(address)));
    })
    .map(({ host, first }) =>
      report('INV024', ['hosts', host.index, 'machineId'], {
        what: `${formatHostName(host)} has the same machine id as ${formatHostName(first)}`,
        why: 'Scripts use the machine id to refuse to run on the wrong host.',
        remedy:
          'Copy /etc/machine-id from each host. If the hosts have the same id, leave both out.',
      }),
    );
}

function checkNamesInLostOption(draft: Draft, report: Reporter): readonly Diagnostic[] {
  // Skip this check if any host has an invalid id or zone. That error is already reported, and --lost may refer to the
  // invalid name.
  if (draft.hosts.some(({ id, zone }) => id === undefined || zone === undefined)) return [];
  if (draft.lost.includes('')) {
    return [
      report('INV043', null, {
        what: '--lost names no host',
        why: 'No host was marked as lost. The usual cause is an empty shell variable.',
        remedy: 'If hosts are lost, name them: --lost host-2,host-3.',
      }),
    ];
  }
  const zones = listZones(draft.hosts);
  const orZones = zones.length === 0 ? '' : `; or of these zones: ${zones.join(', ')}`;
  return listUnknownLostNames(draft).map((name) =>
    report('INV042', null, {
      what: `--lost names "${name}", which is ${zones.length === 0 ? 'not in "hosts"' : 'neither a host nor a zone'}`,
      why: 'Only hosts in the inventory can be marked as lost.',
      remedy: `Use a comma-separated list of these ids: ${listHostIds(draft)}${orZones}.`,
    }),
  );
}
