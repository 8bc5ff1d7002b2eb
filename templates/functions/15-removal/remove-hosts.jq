# Reads an update request, and removes $hosts and the node $rebuilt from it. A service must not name a node that goes with them.
(.spec | .nodes, .services | arrays) |= map(.host_ids -= $hosts / "," | select(.host_ids != []))
| del(.spec.nodes[] | select(.name == $rebuilt)) | [.spec.nodes[].name] as $nodes
| (.spec.services[]?.database_connection.target_nodes | arrays) |= map(select(IN($nodes[])))
