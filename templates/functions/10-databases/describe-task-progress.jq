# Prints one line about the progress of a Control Plane task. The inputs are the task's log and the result
# of get_node_copy_progress. The line shows the latest step, and how much data each new node has received.
# It ends with $amounts, the progress of replica copies or of pgBackRest. The log's own messages are never
# printed, because they can quote pgBackRest command lines.
def describe_resource: {
    postgres_service: "a Postgres service", unit: "a systemd unit", instance: "an instance", node: "a node's primary",
    patroni_config: "Patroni's configuration", postgres_database: "the Postgres database",
    pgbackrest_stanza: "a backup repository", pgbackrest_restore: "a restore", subscription: "a subscription",
    wait_for_sync_event: "the replication backlog", peer_catchup: "the replication backlog",
    replication_slot_advance_from_cts: "a replication slot", replication_slot: "a replication slot",
    switchover: "the choice of a primary", check_will_restart: "a Postgres service", dir: "a directory",
    postgres_service_spec: "a Postgres service", patroni_member: "Patroni's keys", patroni_cluster: "Patroni's keys",
    postgres_certs: "an instance's certificates", etcd_creds: "Patroni's login", pgbackrest_config: "backup settings",
    dump_roles: "the roles", roles_source: "the roles", pg_service_conf: "connection settings",
    replication_slot_create: "a replication slot", replication_origin_advance: "a subscription",
    lag_tracker_commit_ts: "the replication backlog", sync_event: "the replication backlog",
    scale_service: "a Postgres service", network: "the database's network", job: "a backup schedule"
  }[sub(".*[.]"; "")] // .;

# Describes the task's latest log entry. The caller appends a timestamp. A database update begins by inspecting
# every resource, and logs nothing meanwhile, so that step gets its own description.
def describe_step:
  if .fields.resource_type then "working on \(.fields.resource_type | describe_resource) since"
  elif .message == "refreshing current state" then "inspecting every instance since"
  else "last message at" end;

(input.entries // []) as $entries | $entries[-1] as $entry | input as $copies
# Report the size and WAL position of a new node only while it is being copied. Afterwards, the node keeps applying
# the other nodes' changes, so those figures would keep growing and make a hung task look as if it were
# progressing.
| [$entries[].fields | select(.resource_type | IN("database.subscription", "database.wait_for_sync_event",
  "database.peer_catchup"))]
| any(group_by([.resource_type, .resource_id])[]; last.duration_ms == null) as $is_copying
| [($entry | values | "\(describe_step) \(.timestamp)"),
  (select($is_copying) | $copies[] | select(.is_down | not)
    | "\(.node) has \(.size_mb) MB, and is \(.applied_mb // 0) MB into the WAL of the others"),
  ($amounts / "\n")[]]
| join(", ")
