# Chooses the node from whose backups $database will be restored: the node with the latest backup, or else
# the first node with a repository. Reads the database's API request and its tasks. Prints {request,
# source_node}. A backup task names an instance, not a node. The node is read from the instance id, which
# begins with DATABASE-NODE.
# Decides: which node a lost database is restored from.
input as $request
| [$request.spec | .backup_config as $inherited
  | .nodes[] | select((.backup_config // $inherited).repositories[0]).name] as $candidates
| [input[] | select(.type == "node_backup" and .status == "completed").instance_id // empty | . as $instance
  | $candidates[] | . as $node | select($instance | startswith("\($database)-\($node)-"))]
| {$request, source_node: (last // $candidates[0])}
