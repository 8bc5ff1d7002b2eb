# Reads the stored request to restore a database, which has the old spec, and the spec of the database as restored.
# Prints fields for the removal record: each host that still lacks a node or a service, as if that host had been
# removed, and the restored node, which needs a first backup.
def placement: [.spec | .nodes, .services | .[]? | [.host_ids[] as $host | [$host, .name // .service_id]][]];

(input | .revised // .request) as $old | input as $restored | $restored.spec.nodes[0].name as $source_node
| {hosts: {}, first_backups: [$source_node]}
| .hosts[(($old | placement) - ($restored | placement))[][0]] = ($old.spec | {nodes, services, $source_node})
