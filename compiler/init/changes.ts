// What the cluster says of its hosts, and its inventory -> what has changed since the inventory was written.

import type { Host } from '../cluster/hosts.ts';
import { createDiagnostic, type Diagnostic } from '../diagnostics/diagnostic.ts';
import { canonicalAddress } from '../inventory/address.ts';
import type { HostFacts } from './facts.ts';

/** The differences between an inventory and the hosts that the cluster lists now. */
export function listChanges(
  file: string,
  hosts: readonly Host[],
  now: readonly HostFacts[],
): readonly Diagnostic[] {
  const known = new Set(hosts.map(({ id }) => id));
  const added = now.flatMap(({ id = '' }) => (known.has(id) ? [] : id));
  const found = [
    ...added.map((id) => `${id} is in the cluster, and not in ${file}`),
    ...hosts.flatMap((host) =>
      differences(
        host,
        now.find(({ id }) => id === host.id),
      ),
    ),
  ];
  const why = 'A bundle of this inventory would recover the cluster as it was.';
  const remedy = 'Correct the inventory, compile a new bundle, and review it.';
  return found.map((what) => createDiagnostic('INIT006', file, { what, why, remedy }));
}

/** What the cluster does not say is no difference. */
function differences(host: Host, fact: HostFacts | undefined): readonly string[] {
  if (fact === undefined) return [`${host.id} is no longer in the cluster`];
  const { mode = host.mode, dataDirectory = host.dataDirectory, addresses = host.addresses } = fact;
  const listed = addresses.map((address) => canonicalAddress(address) ?? address);
  const is = (what: string, old: string) => `${host.id} has ${what} in the cluster, not ${old}`;
  return [
    ...(mode === host.mode ? [] : [is(`mode ${mode}`, host.mode)]),
    ...(dataDirectory === host.dataDirectory
      ? []
      : [is(`dataDirectory ${dataDirectory}`, host.dataDirectory)]),
    // An inventory may leave out some addresses, or have more.
    ...(host.addresses.some((address) => listed.includes(address))
      ? []
      : [is(`addresses ${listed.join(', ')}`, host.addresses.join(', '))]),
  ];
}
