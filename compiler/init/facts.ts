// What an API or a file reports about a cluster. Missing values become placeholders in the inventory.

import type { HostMode } from '../cluster/hosts.ts';

/** What the API or a file reports about one host. */
export interface HostFacts {
  readonly id?: string;
  readonly addresses?: readonly string[];
  /** Those of the host's addresses that etcd uses. */
  readonly peerAddresses?: readonly string[];
  readonly mode?: HostMode;
  readonly dataDirectory?: string;
  readonly apiPort?: number;
  readonly etcdClientPort?: number;
  readonly etcdPeerPort?: number;
  /** The name of the host's service in the stack file. */
  readonly serviceKey?: string;
  /** The id of the host's Swarm node. */
  readonly node?: string;
  /** Sentences for the `notes` field of this host in the inventory. */
  readonly remarks?: readonly string[];
}

/** What the API or a file reports about the cluster. */
export interface Facts {
  /** The URL or file that these facts come from, for use in messages. */
  readonly source: string;
  /** `cluster` if `hosts` lists the cluster's actual hosts. `stack` if it lists only the services in a stack file. */
  readonly authority: 'cluster' | 'stack';
  readonly hosts: readonly HostFacts[];
  readonly orchestrator?: 'swarm' | 'systemd';
  readonly clusterId?: string;
  readonly version?: string;
  readonly scheme?: 'http' | 'https';
  /** Paths of the API's certificates on every host. */
  readonly caCert?: string;
  readonly clientCert?: string;
  readonly clientKey?: string;
  readonly dockerSocket?: string;
}
