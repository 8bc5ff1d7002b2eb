# Describes a request that restores a database. The request contains credentials, so only the fields that are named here
# are shown, and a field that is added later cannot reveal a secret.
.spec as $spec | .spec.nodes[0] as $node | $node.restore_config.repository as $repository
| ($repository | [.s3_bucket, .gcs_bucket, .azure_container, .base_path | values] | join("/")) as $location
| "Restore database \(.id) (\($spec.database_name), Postgres \($node.postgres_version // $spec.postgres_version), "
  + "users \([$spec.database_users[]?.username] | join(", "))): node \($node.name) on \($node.host_ids[0]), "
  + "to the end of the WAL in \($repository.type) repository \($repository.id // "without an id") at \($location). "
  + "New backups go to repository \($node.backup_config.repositories[0].id)"
