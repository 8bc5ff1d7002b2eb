// A spec with secrets, sizes and a supporting service, as the API shows it and as etcd stores it.

export const shownSpec = {
  database_name: 'app',
  port: 0,
  memory: '8.6GB',
  cpus: '700m',
  nodes: [
    {
      name: 'n1',
      host_ids: ['host-1'],
      postgresql_conf: { archive_command: '' },
      backup_config: { repositories: [{ type: 'azure', azure_account: 'a' }, { type: 's3' }] },
    },
    { name: 'n2', host_ids: ['host-2'], source_node: 'n1' },
  ],
  database_users: [{ username: 'admin', db_owner: true }, { username: 'reader' }],
  services: [
    {
      service_id: 'mcp',
      host_ids: ['host-1', 'host-2'],
      config: { retries: 0, pipelines: [{ name: 'p' }] },
      connect_as: 'reader',
      database_connection: { target_nodes: ['n2', 'n1'] },
    },
  ],
};

export const storedSpec = {
  database_id: 'app',
  database_name: 'app',
  port: 0,
  patroni_port: null,
  memory: 8589934592,
  cpus: 0.7000000000000001,
  nodes: [
    {
      name: 'n1',
      host_ids: ['host-1'],
      postgres_version: '',
      memory: 0,
      postgresql_conf: { archive_command: '' },
      backup_config: {
        repositories: [
          { id: '', type: 'azure', azure_account: 'a', azure_key: 'secret-1', retention_full: 0 },
          { id: '', type: 's3', s3_key_secret: 'secret-2', retention_full: 0 },
        ],
      },
    },
    { name: 'n2', host_ids: ['host-2'], source_node: 'n1' },
  ],
  database_users: [
    { username: 'admin', password: 'secret-3', db_owner: true },
    { username: 'reader', password: 'secret-4' },
  ],
  services: [
    {
      service_id: 'mcp',
      host_ids: ['host-1', 'host-2'],
      config: {
        retries: 0,
        pipelines: [{ name: 'p', api_key: 'secret-5' }],
        init_token: 'secret-6',
      },
      connect_as: 'reader',
      database_connection: { target_nodes: ['n2', 'n1'] },
    },
  ],
};
