// Derives URLs from a host's address and ports, and the name of a recovery from plan.json.

import type { Host } from '../cluster/hosts.ts';
import type { Plan } from './ir.ts';

/** The port on which Swarm managers accept nodes; Docker has no setting for it. */
const swarmPort = 2377;

/** Formats an address for a URL: IPv6 gets brackets. */
function bracketIfIpv6(address: string): string {
  return address.includes(':') ? `[${address}]` : address;
}

/** Returns the URL of a host's Control Plane API, such as `http://10.0.0.1:3000`. */
export function apiUrl({ scheme }: Pick<Plan['cluster']['api'], 'scheme'>, host: Host): string {
  return `${scheme}://${bracketIfIpv6(host.addresses[0])}:${host.ports.api}`;
}

/** The curl options for the API's certificates. Empty for plain HTTP. */
export function getCurlTlsOptions(api: Plan['cluster']['api']): readonly string[] {
  return api.scheme === 'https'
    ? ['--cacert', api.caCert, '--cert', api.clientCert, '--key', api.clientKey]
    : [];
}

/** Returns etcd's client URL on a host, such as `https://10.0.0.1:2379`. The Control Plane's etcd always uses TLS. */
export function clientUrl(host: Host): string {
  return `https://${bracketIfIpv6(host.addresses[0])}:${host.ports.etcdClient}`;
}

/** Returns etcd's peer URL on a host, such as `https://10.0.0.1:2380`. */
export function peerUrl(host: Host): string {
  return `https://${bracketIfIpv6(host.addresses[0])}:${host.ports.etcdPeer}`;
}

/** Returns the address at which other machines join a manager's Swarm, such as `10.0.0.1:2377`. */
export function swarmAddress(host: Host): string {
  return `${bracketIfIpv6(host.addresses[0])}:${swarmPort}`;
}

/**
 * Returns the prefix for the names of this bundle's recoveries on the given host. Each recovery's directory name and
 * etcd cluster token begin with this prefix.
 */
export function getRecoveryName({ cluster, runDigest }: Plan, recoveryHost: string): string {
  return `${cluster.name}-${recoveryHost}-${runDigest.slice(0, 12)}`;
}
