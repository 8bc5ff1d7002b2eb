# Reads a restoration's order and the request of the restored database. Prints what is left to do, as fields of its
# removal record.
def placement: [.spec | .nodes, .services | .[]? | [.host_ids[] as $host | [$host, .name // .service_id]][]];

(input | .revised // .request) as $old | input as $restored | $restored.spec.nodes[0].name as $source_node
| {hosts: {}, first_backups: [$source_node]}
| .hosts[(($old | placement) - ($restored | placement))[][0]] = ($old.spec | {nodes, services, $source_node})
