# Removes $hosts from the spec in an API request, along with any node or service that has no host left. Also
# removes the node named $rebuilt. Prunes each service's target_nodes, which may name only existing nodes.
def remove_hosts($hosts; $rebuilt):
  (.spec | .nodes, .services | arrays) |= map(.host_ids -= $hosts | select(.host_ids != []))
  | del(.spec.nodes[] | select(.name == $rebuilt)) | [.spec.nodes[].name] as $nodes
  | (.spec.services[]?.database_connection.target_nodes | arrays) |= map(select(IN($nodes[])));
