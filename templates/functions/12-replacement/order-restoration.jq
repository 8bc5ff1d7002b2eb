# Reads a database's request and its tasks. Prints the request, and the node with the latest backup, or else the first
# node that has a repository.
input as $request
| [$request.spec | .backup_config as $inherited
  | .nodes[] | select((.backup_config // $inherited).repositories[0]).name] as $candidates
| input | map(select(.type == "node_backup" and .status == "completed").node_name | select(IN($candidates[])))
| {$request, source_node: (last // $candidates[0])}
