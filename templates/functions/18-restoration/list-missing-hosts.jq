# Lists what a database still lacks after one of its nodes has been restored from a backup. Reads the stored restore
# request, which has the old spec, and then the current spec. Prints:
#   hosts           each host that still lacks a node or a service
#   first_backups   the restored node, because it needs a new backup
# The caller saves both lists in etcd. The scripts then add those hosts back as if they had been removed.

# Lists where a spec places its nodes and services, as pairs of [HOST, NODE or SERVICE].
def placement: [.spec | .nodes, .services | .[]? | [.host_ids[] as $host | [$host, .name // .service_id]][]];

(input | .revised // .request) as $old | input as $restored | $restored.spec.nodes[0].name as $source_node
| {hosts: {}, first_backups: [$source_node]}
| .hosts[(($old | placement) - ($restored | placement))[][0]] = ($old.spec | {nodes, services, $source_node})
