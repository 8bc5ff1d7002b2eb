// What an operator must have, and know, before starting a recovery.

import type { Host } from '../../cluster/hosts.ts';
import type { Plan } from '../../plan/ir.ts';
import { code, type Inline, joinSpans, sentence } from './inline.ts';

const dockerRequirements: readonly Inline[] = [
  ['Docker Engine 20.10 or later, and the Control Plane and Postgres images or their registry'],
];

const packageRequirements: readonly Inline[] = [
  sentence`the packages ${code('pgedge-control-plane')}, with its ${code('config.json')}, ${code('pgedge-patroni')} and ${code('pgedge-pgbackrest')}, in the versions of the other hosts`,
  sentence`on Debian and Ubuntu, for each Postgres version NN, ${code('pgedge-postgresql-NN')} and ${code('pgedge-postgresql-NN-spock50')}. They start a database of their own, which takes port 5432, so run ${code('systemctl disable --now postgresql postgresql@NN-main')}`,
  sentence`on RHEL and its relatives, for each Postgres version NN, ${code('pgedge-postgresqlNN')}, ${code('pgedge-postgresqlNN-contrib')} and ${code('pgedge-spock50_NN')}, with the EPEL and CRB repositories enabled`,
  [
    'on a host of a PostgREST, MCP or RAG server, its package, in the version that the spec of its database names',
  ],
];

function describeOpenPorts({ hosts, orchestrator }: Plan['cluster']): Inline {
  const list = (name: keyof Host['ports']) =>
    [...new Set(hosts.map(({ ports }) => ports[name]))].sort((a, b) => a - b).join(' or ');
  const others =
    orchestrator === 'swarm'
      ? 'TCP 2377, TCP and UDP 7946, and UDP 4789 for the Swarm; and the port of each database instance'
      : 'and the Postgres and Patroni ports of each database instance';
  return [
    `a firewall that lets the other hosts reach TCP ${list('api')} for the API; on a server, TCP ${list('etcdClient')} and ${list('etcdPeer')} for etcd; ${others}`,
  ];
}

/**
 * Lists the software, files and open ports that the hosts need for a recovery. Tools that come with the bundle are left
 * out.
 */
export function listHostRequirements({ tools = [], cluster, recovery }: Plan): readonly Inline[] {
  const { api, stackFile, before } = cluster;
  const bundled = new Set(tools.map(({ name }) => name));
  const jq = bundled.has('jq') ? '' : 'jq 1.6 or later, ';
  const requirements: Inline[] = [
    [
      `bash 4.4 or later, ${jq}curl, openssl, tar, gzip, awk, coreutils, iproute2, flock and getent`,
    ],
    ...(cluster.orchestrator === 'swarm' ? dockerRequirements : packageRequirements),
    describeOpenPorts(cluster),
    bundled.has('etcd')
      ? sentence`the bundle's ${code('tools/')} directory (${[...bundled].join(', ')}), on a file system without noexec`
      : sentence`etcd, etcdctl and etcdutl 3.6 in ${code(recovery.toolsDirectory ?? '/usr/local/bin')}, from a 3.6 archive at https://github.com/etcd-io/etcd/releases. Distribution packages are usually older, and the Control Plane cannot read data from 3.7`,
  ];
  if (before.recipients.length > 0 && !bundled.has('age'))
    requirements.push(['on every server, age to encrypt the backups']);
  for (const tool of ['rsync', 'rclone'] as const) {
    if (before[tool] !== null)
      requirements.push([`on every server, ${tool} for the off-host copies`]);
  }
  if (api.scheme === 'https') {
    const files = [api.caCert, api.clientCert, api.clientKey].map(code);
    requirements.push(sentence`the API's TLS files: ${joinSpans(files, ', ')}`);
  }
  if (recovery.snapshot.path !== null) {
    requirements.push(sentence`on the recovery host, the backup ${code(recovery.snapshot.path)}`);
  }
  if (stackFile !== null) {
    requirements.push(sentence`on the recovery host, the stack file ${code(stackFile)}`);
  }
  return requirements;
}

/** Lists warnings for the runbook about inventory settings that differ from their defaults. */
export function listSettingWarnings({ cluster, recovery }: Plan) {
  // Warn about the setting `restart` only on Swarm. On systemd, the verify script ignores it.
  const restart = cluster.orchestrator === 'swarm' ? recovery.restart : null;
  return [
    {
      applies: recovery.rewriteMembership === 'skip',
      title: 'The trial start of etcd is skipped.',
      text: 'You will not know whether the restored data starts until phase 4.',
    },
    {
      applies: recovery.tokenWindow === 0,
      title: 'Old etcd auth tokens are not invalidated.',
      text: 'Surviving databases and client hosts keep using them and stay read-only: restart them after phase 4.',
    },
    {
      applies: recovery.revisionBump === null,
      title: 'The revision is not bumped.',
      text: 'Watchers that have seen a later revision than the snapshot will miss changes: restart them.',
    },
    {
      applies: recovery.rejoin === 'guide',
      title: 'Every other server is removed and joined again.',
      text: 'This irreversibly drops its nodes from every database and stops its Postgres. Re-add the nodes afterwards.',
    },
    {
      applies: restart === 'all-at-once',
      title: 'The verify script restarts all hosts at once.',
      text: 'The API is down during the restart.',
    },
    {
      applies: restart === 'none',
      title: 'The verify script restarts only the servers that have a start guard from phase 4.',
      text: 'Client hosts may keep using the etcd endpoints from before the incident.',
    },
  ].filter(({ applies }) => applies);
}
