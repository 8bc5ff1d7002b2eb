# Turns a database's old spec into an API request that restores only the node $node. The request uses the
# node's first backup repository, and one host from the list $healthy. The other nodes and the services are
# added later. The SQL scripts in the spec are left out, because they have already run on this data.
# If $is_closing is true, the restored node rejects clients. A restore that fails late has to start over,
# and would discard whatever clients had written by then.
include "closing";
include "new-repositories";

.id = $id | .spec as $spec | del(.spec | .services, .scripts, .restore_config)
| .spec.nodes |= map(select(.name == $node)
  | .host_ids |= map(select(IN($healthy[])))[:1]
  | if $is_closing then close_node($spec + {nodes: [.]}) else open_node end
  | .restore_config = {source_database_id: $id, source_node_name: $node, source_database_name: $spec.database_name,
    repository: ((.backup_config // $spec.backup_config).repositories[0]
      | del(.retention_full, .retention_full_type))})
| select(.spec.nodes[0].host_ids != []) | assign_new_repositories($now)
