// Detects inputs of `plan init` that describe different clusters, such as production's API and staging's stack file.

import { isIP } from 'node:net';
import { createDiagnostic, type Diagnostic } from '../diagnostics/diagnostic.ts';
import { normalizeAddress } from '../inventory/rules/draft.ts';
import type { Facts, HostFacts } from './facts.ts';

/** Reports each input (API or file) that has no host in common with the first input. */
export function checkSameCluster([first, ...others]: readonly Facts[]): readonly Diagnostic[] {
  if (first === undefined) return [];
  return others
    .filter(({ hosts }) => !hosts.some((a) => first.hosts.some((b) => mayBeSameHost(a, b))))
    .map((other) =>
      createDiagnostic('INIT007', other.source, {
        what: `${describeSource(other)} has no host in common with ${describeSource(first)}`,
        why: 'They describe different clusters, whose settings must not be mixed.',
        remedy: 'Pass the files of one cluster, or leave one of them out.',
      }),
    );
}

/**
 * Whether two inputs of `plan init` may describe the same host. The addresses are compared as well as the ids, because
 * many clusters have a host-1. A missing value counts as a match.
 */
function mayBeSameHost(a: HostFacts, b: HostFacts): boolean {
  if (a.id !== undefined && b.id !== undefined && a.id !== b.id) return false;
  if (a.addresses === undefined || b.addresses === undefined) return true;
  // A host name and an IP address cannot be compared without DNS, so assume that they match.
  const kinds = a.addresses.map(isIpAddress);
  if (!b.addresses.some((address) => kinds.includes(isIpAddress(address)))) return true;
  const addresses = a.addresses.map(normalizeAddress);
  return b.addresses.some((address) => addresses.includes(normalizeAddress(address)));
}

const isIpAddress = (address: string) => isIP(address) !== 0;

function describeSource({ source, hosts: [host, ...others] }: Facts): string {
  const example = [host?.id, host?.addresses?.[0]].filter(Boolean).join(' at ');
  return `${source} (${example}${others.length > 0 ? `, and ${others.length} more` : ''})`;
}
