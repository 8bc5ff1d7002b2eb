# Chooses the node from whose backups $database will be restored. Reads the database's API request and its tasks, and
# prints {request, source_node}. The source is the node with the latest backup, or else the first node with a
# repository. A backup task names only an instance, so its node is taken from the instance id, which begins with
# DATABASE-NODE.
input as $request
| [$request.spec | .backup_config as $inherited
  | .nodes[] | select((.backup_config // $inherited).repositories[0]).name] as $candidates
| [input[] | select(.type == "node_backup" and .status == "completed").instance_id // empty | . as $instance
  | $candidates[] | . as $node | select($instance | startswith("\($database)-\($node)-"))]
| {$request, source_node: (last // $candidates[0])}
