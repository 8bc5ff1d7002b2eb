// What a source says about the hosts of a cluster. What it does not say is left out, and becomes a question.

import type { HostMode } from '../cluster/hosts.ts';

/** What one source says about one host. */
export interface HostFacts {
  readonly id?: string;
  readonly addresses?: readonly string[];
  readonly mode?: HostMode;
  readonly dataDirectory?: string;
  readonly apiPort?: number;
  readonly etcdClientPort?: number;
  readonly etcdPeerPort?: number;
  /** The name of its service in the stack file. */
  readonly serviceKey?: string;
  /** Id of its Swarm node. */
  readonly node?: string;
  /** Remarks for people, each a sentence. */
  readonly remarks?: readonly string[];
}

/** What one source says. */
export interface Facts {
  /** How people know it: an address or the name of a file. */
  readonly source: string;
  /** Whether it lists the hosts of the cluster, or only what was deployed. */
  readonly authority: 'cluster' | 'stack';
  readonly hosts: readonly HostFacts[];
  readonly clusterId?: string;
  readonly version?: string;
  readonly scheme?: 'http' | 'https';
  /** Paths of the API's certificates on every host. */
  readonly caCert?: string;
  readonly clientCert?: string;
  readonly clientKey?: string;
  readonly dockerSocket?: string;
}
