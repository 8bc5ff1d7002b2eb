// Compares an inventory with what the cluster reports, for "plan init --check".

import type { Host } from '../cluster/hosts.ts';
import { canonicalAddress } from '../inventory/address.ts';
import type { Inventory } from '../inventory/schema.ts';
import type { Facts, HostFacts } from './facts.ts';

export interface Comparison {
  readonly differences: readonly string[];
  /** The inventory settings that could not be compared, because the cluster's API does not report them. */
  readonly notCompared: readonly string[];
}

interface Setting {
  readonly name: string;
  readonly expected: string | number;
  /** The setting's value in the cluster. Undefined if the API does not report it. */
  readonly actual: string | number | undefined;
}

export function compareWithCluster(inventory: Inventory, facts: Facts): Comparison {
  const differences = facts.hosts
    .filter(({ id }) => !inventory.hosts.some((host) => host.id === id))
    .map(({ id }) => `${id} is in the cluster but not in the inventory`);
  const notCompared: string[] = [];
  for (const setting of listClusterSettingsToCompare(inventory, facts)) {
    if (setting.actual === undefined) notCompared.push(setting.name);
    else if (setting.actual !== setting.expected) differences.push(describeDifference(setting));
  }

  const skippedHosts = new Map<string, readonly string[]>();
  for (const host of inventory.hosts) {
    const reported = facts.hosts.find(({ id }) => id === host.id);
    if (reported === undefined) {
      differences.push(`${host.id} is no longer in the cluster`);
      continue;
    }
    for (const setting of listHostSettingsToCompare(host, reported)) {
      if (setting.actual === undefined) {
        skippedHosts.set(setting.name, [...(skippedHosts.get(setting.name) ?? []), host.id]);
      } else if (setting.actual !== setting.expected) {
        differences.push(`${host.id}: ${describeDifference(setting)}`);
      }
    }
  }
  for (const [name, ids] of skippedHosts) {
    notCompared.push(ids.length === inventory.hosts.length ? name : `${name} (${ids.join(', ')})`);
  }
  return { differences, notCompared };
}

function describeDifference({ name, expected, actual }: Setting): string {
  return `${name} is ${actual} in the cluster but ${expected} in the inventory`;
}

function listClusterSettingsToCompare(
  { orchestrator, api }: Inventory,
  facts: Facts,
): readonly Setting[] {
  return [
    { name: 'orchestrator', expected: orchestrator, actual: facts.orchestrator },
    { name: 'api.scheme', expected: api.scheme, actual: facts.scheme },
  ];
}

function listHostSettingsToCompare(host: Host, reported: HostFacts): readonly Setting[] {
  // The inventory's first address must be one of the host's peer addresses. Scripts reach etcd at that address, and
  // etcd's certificate covers only the peer addresses.
  const [address] = host.addresses;
  const peers = reported.peerAddresses?.map((peer) => canonicalAddress(peer) ?? peer);
  const peer = peers?.includes(address) ? address : peers?.join(' or ');
  const { ports, machineId, zone } = host;
  const etcdPorts = [
    { name: 'ports.etcdClient', expected: ports.etcdClient, actual: reported.etcdClientPort },
    { name: 'ports.etcdPeer', expected: ports.etcdPeer, actual: reported.etcdPeerPort },
  ];
  return [
    { name: 'mode', expected: host.mode, actual: reported.mode },
    { name: 'dataDirectory', expected: host.dataDirectory, actual: reported.dataDirectory },
    { name: 'addresses[0]', expected: address, actual: peer },
    { name: 'ports.api', expected: ports.api, actual: reported.apiPort },
    ...(host.mode === 'server' ? etcdPorts : []),
    { name: 'service', expected: host.service, actual: undefined },
    ...(machineId === null ? [] : [{ name: 'machineId', expected: machineId, actual: undefined }]),
    ...(zone === undefined ? [] : [{ name: 'zone', expected: zone, actual: undefined }]),
  ];
}
