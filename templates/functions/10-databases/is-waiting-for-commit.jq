# Reads a task's log. Prints whether the copy of a node is at a step that only ends when another node commits.
[.entries[]?.fields
  | select(.resource_type | IN("database.peer_catchup", "database.replication_slot_advance_from_cts"))]
| any(group_by([.resource_type, .resource_id])[]; last.duration_ms == null)
