# Reads the request of $database and its tasks. Prints the request, and the node with the latest backup, or else the
# first node that has a repository. A backup task names only an instance, whose id starts with its database and node.
input as $request
| [$request.spec | .backup_config as $inherited
  | .nodes[] | select((.backup_config // $inherited).repositories[0]).name] as $candidates
| [input[] | select(.type == "node_backup" and .status == "completed").instance_id // empty | . as $instance
  | $candidates[] | . as $node | select($instance | startswith("\($database)-\($node)-"))]
| {$request, source_node: (last // $candidates[0])}
