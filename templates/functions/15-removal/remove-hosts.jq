# Removes $hosts from a request, with the nodes and services that have no other host, and the node $rebuilt. A
# service must not name a node that goes with them.
def remove_hosts($hosts; $rebuilt):
  (.spec | .nodes, .services | arrays) |= map(.host_ids -= $hosts | select(.host_ids != []))
  | del(.spec.nodes[] | select(.name == $rebuilt)) | [.spec.nodes[].name] as $nodes
  | (.spec.services[]?.database_connection.target_nodes | arrays) |= map(select(IN($nodes[])));
