// The URLs and names that are derived from a host or a plan.

import type { Host } from '../cluster/hosts.ts';
import type { Plan } from './ir.ts';

/** The port on which Swarm managers accept nodes; Docker has no setting for it. */
const swarmPort = 2377;

/** Formats an address for a URL: IPv6 gets brackets. */
function bracketed(address: string): string {
  return address.includes(':') ? `[${address}]` : address;
}

/** `http://10.0.0.1:3000`. */
export function apiUrl({ scheme }: Pick<Plan['cluster']['api'], 'scheme'>, host: Host): string {
  return `${scheme}://${bracketed(host.addresses[0])}:${host.ports.api}`;
}

/** The curl options for the API's certificates. Empty for plain HTTP. */
export function apiTls(api: Plan['cluster']['api']): readonly string[] {
  return api.scheme === 'https'
    ? ['--cacert', api.caCert, '--cert', api.clientCert, '--key', api.clientKey]
    : [];
}

/** `https://10.0.0.1:2379`, for clients: etcd always speaks TLS here. */
export function clientUrl(host: Host): string {
  return `https://${bracketed(host.addresses[0])}:${host.ports.etcdClient}`;
}

/** `https://10.0.0.1:2380`, for other members. */
export function peerUrl(host: Host): string {
  return `https://${bracketed(host.addresses[0])}:${host.ports.etcdPeer}`;
}

/** `10.0.0.1:2377`: where a machine joins the Swarm. */
export function swarmAddress(host: Host): string {
  return `${bracketed(host.addresses[0])}:${swarmPort}`;
}

/** Uniquely names the plan's directory on a host, and prefixes its cluster token. */
export function runName({ name, runDigest }: Pick<Plan, 'name' | 'runDigest'>): string {
  return `${name}-${runDigest.slice(0, 12)}`;
}
