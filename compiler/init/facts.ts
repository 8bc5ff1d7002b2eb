// What an API or a file reports about a cluster. Missing values become placeholders in the inventory.

import type { HostMode } from '../cluster/hosts.ts';

/** What the API or a file reports about one host. */
export interface HostFacts {
  readonly id?: string;
  readonly addresses?: readonly string[];
  /** The subset of the addresses that etcd uses. */
  readonly peerAddresses?: readonly string[];
  readonly mode?: HostMode;
  readonly dataDirectory?: string;
  readonly apiPort?: number;
  readonly etcdClientPort?: number;
  readonly etcdPeerPort?: number;
  /** The name of its service in the stack file. */
  readonly serviceKey?: string;
  /** Id of its Swarm node. */
  readonly node?: string;
  /** Sentences for the host's notes. */
  readonly remarks?: readonly string[];
}

/** What the API or a file reports about the cluster. */
export interface Facts {
  /** A URL or a file name, for messages. */
  readonly source: string;
  /** Whether this source lists the cluster's actual hosts, or only the services that a stack file deploys. */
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
