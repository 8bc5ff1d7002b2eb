// What the Control Plane writes for a node's instances: Patroni's configuration, and its own records in etcd.

import { join } from 'node:path';
import { stringify } from 'yaml';
import { type Cluster, type Host, serversOf } from '../cluster.ts';

/** One PostgreSQL under one Patroni, in a container on a host. */
export type Instance = { readonly id: string; readonly host: Host };

export const databaseId = 'db1';
export const scope = `${databaseId}:n1`;
export const port = 5432;
export const patroniPort = 8888;

/** As the Control Plane sets them for a node with more than one instance; all in seconds. */
export const dynamic = { loop_wait: 10, ttl: 30, retry_timeout: 10, failsafe_mode: false };

/** An instance's folders on its host. Its container has them below /opt/pgedge. */
export const folders = ['configs', 'certificates', 'data'] as const;

export const folderOf = ({ id, host }: Instance): string =>
  join(host.dataDirectory, 'instances', id);

const certificates = '/opt/pgedge/certificates';

const loginWith = (username: string, certificate: string) => ({
  username,
  sslmode: 'verify-full',
  sslcert: `${certificates}/postgres/${certificate}.crt`,
  sslkey: `${certificates}/postgres/${certificate}.key`,
  sslrootcert: `${certificates}/postgres/ca.crt`,
});

/** The text of patroni.yaml. Unlike a real instance, it uses its host's network and logs to a file. */
export function buildPatroniConfig(cluster: Cluster, instance: Instance, password: string): string {
  const { address } = instance.host.machine;
  const settings = {
    name: instance.id,
    namespace: '/patroni/',
    scope,
    log: { level: 'INFO', dir: '/opt/pgedge/data', file_size: 50_000_000 },
    restapi: { listen: `${address}:${patroniPort}`, connect_address: `${address}:${patroniPort}` },
    etcd3: {
      hosts: serversOf(cluster).map(
        ({ machine, ports }) => `${machine.address}:${ports.etcdClient}`,
      ),
      protocol: 'https',
      username: `instance-${instance.id}`,
      password,
      cacert: `${certificates}/etcd/ca.crt`,
      cert: `${certificates}/etcd/etcd-user.crt`,
      key: `${certificates}/etcd/etcd-user.key`,
    },
    bootstrap: {
      dcs: {
        ...dynamic,
        postgresql: { parameters: { track_commit_timestamp: 'on', wal_level: 'logical' } },
      },
      initdb: ['data-checksums', 'no-sync', { encoding: 'UTF8' }, { locale: 'C.UTF-8' }],
    },
    postgresql: {
      listen: `*:${port}`,
      connect_address: `${address}:${port}`,
      data_dir: '/opt/pgedge/data/pgdata',
      pgpass: '/tmp/pgpass',
      authentication: {
        superuser: loginWith('pgedge', 'superuser'),
        replication: loginWith('patroni_replicator', 'replication'),
      },
      pg_hba: [
        'local all,replication all trust',
        'host all,replication all 127.0.0.1/32 trust',
        'host all,replication all ::1/128 trust',
        'hostssl all,replication pgedge,patroni_replicator 0.0.0.0/0 cert',
        'host all pgedge,patroni_replicator 0.0.0.0/0 reject',
        'host all all 0.0.0.0/0 scram-sha-256',
      ],
      parameters: {
        archive_command: '/bin/true',
        archive_mode: 'on',
        logging_collector: 'on',
        shared_buffers: '32MB',
        ssl: 'on',
        ssl_ca_file: `${certificates}/postgres/ca.crt`,
        ssl_cert_file: `${certificates}/postgres/server.crt`,
        ssl_key_file: `${certificates}/postgres/server.key`,
        wal_log_hints: 'on',
        wal_sender_timeout: '5s',
      },
      use_pg_rewind: true,
      remove_data_directory_on_rewind_failure: true,
      remove_data_directory_on_diverged_timelines: true,
      basebackup: [{ checkpoint: 'fast' }],
    },
    watchdog: { mode: 'off' },
  };
  return stringify(settings, { version: '1.1', aliasDuplicateObjects: false });
}

/** The value of /resource_state/DATABASE, with the resources that describe instances. */
export function buildResourceState(instances: readonly Instance[], databaseName: string): string {
  const { sslcert, sslkey, sslrootcert } = loginWith('pgedge', 'superuser');
  const describeInstance = ({ id, host }: Instance) => ({
    spec: {
      instance_id: id,
      database_id: databaseId,
      database_name: databaseName,
      host_id: host.id,
      node_name: 'n1',
      node_size: instances.length,
    },
    connection_info: {
      PeerHost: host.machine.address,
      PeerPort: port,
      PeerSSLCert: sslcert,
      PeerSSLKey: sslkey,
      PeerSSLRootCert: sslrootcert,
      PatroniPort: patroniPort,
    },
  });
  const directories = instances.flatMap((instance) =>
    folders.map((name) => {
      const attributes = { host_id: instance.host.id, full_path: join(folderOf(instance), name) };
      return [`${instance.id}-${name}`, { attributes }];
    }),
  );
  const resources = {
    'database.node': {
      n1: { attributes: { name: 'n1', instance_ids: instances.map(({ id }) => id) } },
    },
    'database.instance': Object.fromEntries(
      instances.map((instance) => [instance.id, { attributes: describeInstance(instance) }]),
    ),
    'filesystem.dir': Object.fromEntries(directories),
  };
  return JSON.stringify({ database_id: databaseId, state: { resources } });
}
