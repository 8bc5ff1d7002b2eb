# Removes $hosts and the node $rebuilt from an API request. Nodes and services that have no host left are removed
# too. The removed nodes are also taken out of each service's target_nodes, which may name only existing nodes.
def remove_hosts($hosts; $rebuilt):
  (.spec | .nodes, .services | arrays) |= map(.host_ids -= $hosts | select(.host_ids != []))
  | del(.spec.nodes[] | select(.name == $rebuilt)) | [.spec.nodes[].name] as $nodes
  | (.spec.services[]?.database_connection.target_nodes | arrays) |= map(select(IN($nodes[])));
