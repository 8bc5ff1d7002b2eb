# Reads a task's log and then the Patroni keys of its database. Prints the latest step, and the amount of WAL of each of
# the $copied nodes, which grows with the rows and indexes that arrive there. Only the names of resources are shown,
# because other messages quote the command lines of pgBackRest.
(input.entries // []) as $entries | $entries[-1] as $entry | (input | to_entries) as $keys
# Once its copy is over, a node that follows a busy source keeps writing, even if the task hangs.
| [$entries[].fields | select(.resource_type | IN("database.subscription", "database.wait_for_sync_event",
  "database.peer_catchup"))]
| any(group_by([.resource_type, .resource_id])[]; last.duration_ms == null) as $is_copying
| [($entry | values | "\(.fields.resource_type // "last message") at \(.timestamp)"),
  (select($is_copying) | $copied[] as $node
    | [$keys[] | select(.key | startswith("\($node)/members/")).value.xlog_location? | numbers] | max | values
    | "\($node) has written \(. / 1000000 | floor) MB")]
| join(", ")
