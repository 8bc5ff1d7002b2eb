# Reads a task's log, and prints whether the task is waiting for a commit. Some steps of copying a node cannot finish
# until another node commits a transaction.
[.entries[]?.fields
  | select(.resource_type | IN("database.peer_catchup", "database.replication_slot_advance_from_cts"))]
| any(group_by([.resource_type, .resource_id])[]; last.duration_ms == null)
