# Reads a task's log and then the Patroni keys of its database. Prints the latest step, and the amount of WAL of each of
# the $copied nodes, which grows with the rows and indexes that arrive there. Only the names of resources are shown,
# because other messages quote the command lines of pgBackRest.
input.entries[-1] as $entry | (input | to_entries) as $keys
| [($entry | values | "\(.fields.resource_type // "last message") at \(.timestamp)"),
  ($copied[] as $node
    | [$keys[] | select(.key | startswith("\($node)/members/")).value.xlog_location? | numbers] | max | values
    | "\($node) has written \(. / 1000000 | floor) MB")]
| join(", ")
