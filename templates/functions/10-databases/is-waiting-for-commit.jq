# Reads a task's log. Prints whether the task is copying a node and has reached a step that cannot finish until another
# node commits a transaction.
[.entries[]?.fields
  | select(.resource_type | IN("database.peer_catchup", "database.replication_slot_advance_from_cts"))]
| any(group_by([.resource_type, .resource_id])[]; last.duration_ms == null)
