// Limits on the size of a cluster. A bundle grows with the number of hosts times the number of servers.

import type { Diagnostic } from '../../diagnostics/diagnostic.ts';
import type { Draft, Reporter, Rule } from './draft.ts';

const maxHosts = 1000;
const maxServers = 32;

export const sizeRules: readonly Rule[] = [checkClusterSize];

function checkClusterSize({ hosts }: Draft, report: Reporter): readonly Diagnostic[] {
  const servers = hosts.filter(({ mode }) => mode === 'server');
  const refuse = (what: string, remedy: string) => [
    report('INV066', ['hosts'], { what, why: 'The bundle would take gigabytes.', remedy }),
  ];
  if (hosts.length > maxHosts) {
    return refuse(
      `there are ${hosts.length} hosts, and the limit is ${maxHosts}`,
      'List the hosts of one cluster only. If a program wrote this file, check its output.',
    );
  }
  if (servers.length > maxServers) {
    return refuse(
      `there are ${servers.length} server hosts, and the limit is ${maxServers}`,
      'Check "mode" against etcd_mode in GET /v1/hosts. etcd recommends at most 7 voting members.',
    );
  }
  return [];
}
