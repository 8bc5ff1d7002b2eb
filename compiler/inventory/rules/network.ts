// Rules for addresses and ports.

import type { Host } from '../../cluster/hosts.ts';
import type { Diagnostic } from '../../diagnostics/diagnostic.ts';
import { findAddressProblem } from '../address.ts';
import type { Path } from '../json.ts';
import { listAncestors } from '../path.ts';
import {
  type Draft,
  type DraftHost,
  formatHostName,
  normalizeAddress,
  type Reporter,
  type Rule,
} from './draft.ts';

export const networkRules: readonly Rule[] = [
  checkUniqueAddresses,
  checkDistinctPorts,
  checkAddressRanges,
];

type PortRole = keyof Host['ports'];

const portLabels = {
  api: 'API',
  etcdClient: 'etcd client',
  etcdPeer: 'etcd peer',
} as const satisfies Readonly<Record<PortRole, string>>;

const portRoles = [
  ['api', portLabels.api],
  ['etcdClient', portLabels.etcdClient],
  ['etcdPeer', portLabels.etcdPeer],
] as const;

/** Hosts may share an address only if their ports and data directories differ. */
function checkUniqueAddresses(draft: Draft, report: Reporter): readonly Diagnostic[] {
  const found: Diagnostic[] = [];
  const machines = new Map<string, Machine>();
  for (const host of draft.hosts) {
    const own = new Set<string>();
    for (const [i, address] of (host.addresses ?? []).entries()) {
      const path = ['hosts', host.index, 'addresses', i];
      const key = normalizeAddress(address);
      if (own.has(key)) {
        found.push(
          report('INV021', path, {
            what: `${formatHostName(host)} has the address ${address} twice`,
            why: 'Scripts try each address once, in this order.',
            remedy: 'Remove one of the two.',
          }),
        );
        continue;
      }
      own.add(key);
      const machine = machines.get(key) ?? {
        first: host,
        listeners: new Map(),
        homes: new Map(),
        around: new Map(),
      };
      machines.set(key, machine);
      if (machine.first !== host)
        found.push(...checkSharedMachine(machine, host, address, path, report));
      for (const [role] of portRoles) {
        const port = host.ports?.[role];
        if (port !== undefined && !machine.listeners.has(port)) {
          machine.listeners.set(port, { host, role });
        }
      }
      const directory = host.dataDirectory;
      if (directory === undefined) continue;
      if (!machine.homes.has(directory)) machine.homes.set(directory, host);
      for (const each of listAncestors(directory))
        if (!machine.around.has(each)) machine.around.set(each, host);
    }
  }
  return found;
}

/** The ports and data directories that are already taken at one address. */
interface Machine {
  readonly first: DraftHost;
  readonly listeners: Map<number, { readonly host: DraftHost; readonly role: PortRole }>;
  readonly homes: Map<string, DraftHost>;
  /** Maps each parent of a data directory to the host with that data directory, to detect nested directories. */
  readonly around: Map<string, DraftHost>;
}

/** Checks that a host's ports and data directory do not clash with those of other hosts at the same address. */
function checkSharedMachine(
  machine: Machine,
  host: DraftHost,
  address: string,
  path: Path,
  report: Reporter,
): readonly Diagnostic[] {
  const collisions = portRoles.flatMap(([role, words]) => {
    const listener = machine.listeners.get(host.ports?.[role] ?? 0);
    return listener === undefined ? [] : [{ role, words, listener }];
  });
  const pasted = collisions.find(({ role, listener }) => role === listener.role);
  if (pasted !== undefined) {
    return [
      report('INV021', path, {
        what: `${formatHostName(host)} has the same address ${address} as ${formatHostName(pasted.listener.host)}`,
        why: 'Scripts probe, fence and join hosts by address, so they would reach the wrong host.',
        remedy:
          'Correct the address. If both run on one machine, give each host its own three ports ' +
          'and data directory.',
      }),
    ];
  }
  if (collisions.length > 0) {
    return collisions.map(({ role, words, listener }) =>
      report('INV022', ['hosts', host.index, 'ports', role], {
        what:
          `${words} port ${host.ports?.[role]} of ${formatHostName(host)} is also the ` +
          `${portLabels[listener.role]} port of ${formatHostName(listener.host)} on ${address}`,
        why: 'Two listeners cannot use the same port on one address.',
        remedy: 'Give each host on this address its own API, etcd client and etcd peer ports.',
      }),
    );
  }
  const directory = host.dataDirectory ?? '';
  const neighbour =
    [directory, ...listAncestors(directory)].map((each) => machine.homes.get(each)).find(Boolean) ??
    machine.around.get(directory);
  return [
    report('INV023', path, {
      what: `${formatHostName(host)} and ${formatHostName(machine.first)} share the machine at ${address}`,
      why: 'They fail together. If both are server hosts, the cluster loses two votes at once.',
      remedy: 'Correct the address, unless they really do run on one machine.',
    }),
    ...(neighbour === undefined
      ? []
      : [
          report('INV025', ['hosts', host.index, 'dataDirectory'], {
            what:
              directory === neighbour.dataDirectory
                ? `${formatHostName(host)} and ${formatHostName(neighbour)} share ${directory} at ${address}`
                : `${formatHostName(host)} (${directory}) and ${formatHostName(neighbour)} (${neighbour.dataDirectory}) have nested data directories at ${address}`,
            why: "Moving one host's etcd data would also move the other's.",
            remedy: 'Give each host the data directory that its service mounts.',
          }),
        ]),
  ];
}

function checkDistinctPorts(draft: Draft, report: Reporter): readonly Diagnostic[] {
  return draft.hosts.flatMap((host) => {
    const found: Diagnostic[] = [];
    for (const [i, [role, words]] of portRoles.entries()) {
      const other = portRoles
        .slice(0, i)
        .find(([before]) => isSamePort(host.ports?.[before], host.ports?.[role]));
      if (other === undefined) continue;
      found.push(
        report('INV022', ['hosts', host.index, 'ports', role], {
          what: `${words} port ${host.ports?.[role]} of ${formatHostName(host)} is also its ${other[1]} port`,
          why: 'Two listeners cannot use the same port on one address.',
          remedy: 'Use three different ports; the defaults are 3000, 2379 and 2380.',
        }),
      );
    }
    return found;
  });
}

/** Rejects addresses that other hosts cannot use to reach one machine, such as loopback and multicast addresses. */
function checkAddressRanges(draft: Draft, report: Reporter): readonly Diagnostic[] {
  return draft.hosts.flatMap((host) =>
    (host.addresses ?? []).flatMap((address, i) => {
      const problem = findAddressProblem(normalizeAddress(address));
      if (problem === null) return [];
      const { code, kind } = problem;
      return [
        report(code, ['hosts', host.index, 'addresses', i], {
          what: `${formatHostName(host)} has the ${kind} address ${address}`,
          why:
            code === 'INV028'
              ? 'Other hosts cannot reliably reach it at this address.'
              : 'This address does not identify a single machine.',
          remedy:
            code === 'INV028'
              ? 'Use an address that the other hosts can reach, unless this is a single-machine test cluster.'
              : 'Use an address that the other hosts can reach.',
        }),
      ];
    }),
  );
}

function isSamePort(a: number | undefined, b: number | undefined): boolean {
  return a !== undefined && a === b;
}
