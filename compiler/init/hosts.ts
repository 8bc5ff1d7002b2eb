// Reads the response of GET /v1/hosts, in the formats before and since Control Plane 0.7.

import * as z from 'zod';
import { failBecause, type Reason, type Result } from '../diagnostics/result.ts';
import { tidyDirectory } from '../inventory/path.ts';
import type { Facts, HostFacts } from './facts.ts';

/** The fields that the inventory needs from a host's record in the Control Plane. */
const hostEntry = z.looseObject({
  id: z.string().min(1),
  orchestrator: z.string().optional(),
  data_dir: z.string().min(1).optional(),
  cohort: z.looseObject({ member_id: z.string().optional() }).nullish(),
  status: z.looseObject({ state: z.string().optional() }).nullish(),
  etcd_mode: z.enum(['server', 'client']).optional().catch(undefined),
  peer_addresses: z.array(z.string()).nullish(),
  client_addresses: z.array(z.string()).nullish(),
  ipv4_address: z.string().optional(),
});

/** The response of GET /v1/hosts. Up to Control Plane 0.4, it was a bare array. */
const hostsResponse = z.union([
  z.looseObject({ hosts: z.array(hostEntry).min(1) }),
  z
    .array(hostEntry)
    .min(1)
    .transform((hosts) => ({ hosts })),
]);

export function readHostFacts(value: unknown, source: string): Result<{ facts: Facts }, Reason> {
  const read = hostsResponse.safeParse(value);
  if (!read.success) return failBecause('it is not the list of hosts that GET /v1/hosts returns');
  const { hosts } = read.data;
  const reported = [...new Set(hosts.map((host) => host.orchestrator ?? 'swarm'))].join(' and ');
  if (reported !== 'swarm' && reported !== 'systemd') {
    return failBecause(`the hosts use ${reported}, but all must use either swarm or systemd`);
  }
  const facts: Facts = {
    source,
    authority: 'cluster',
    orchestrator: reported,
    hosts: hosts.map(readHostRecord),
  };
  return { ok: true, facts };
}

function readHostRecord(host: z.output<typeof hostEntry>): HostFacts {
  const { id, data_dir, etcd_mode, ipv4_address, cohort, status } = host;
  const peerAddresses = (host.peer_addresses ?? [ipv4_address ?? '']).filter(Boolean);
  const addresses = [...new Set([...peerAddresses, ...(host.client_addresses ?? [])])].filter(
    Boolean,
  );
  const state = status?.state;
  return {
    id,
    ...(addresses.length === 0 ? {} : { addresses }),
    ...(peerAddresses.length === 0 ? {} : { peerAddresses }),
    ...(etcd_mode === undefined ? {} : { mode: etcd_mode }),
    ...(data_dir === undefined ? {} : { dataDirectory: tidyDirectory(data_dir) }),
    ...(cohort?.member_id === undefined ? {} : { node: cohort.member_id }),
    remarks:
      state === undefined || state === 'healthy' ? [] : [`It was ${state} when this was written.`],
  };
}
