# Reads the Control Plane's list of a database's resources, and prints it without the subscriptions of the nodes that
# have all of their instances on $hosts. Prints nothing if there is no such subscription.
([.state.resources["database.instance"][]?.attributes.spec | values] | group_by(.node_name)
  | map(select(map(.host_id) - $hosts / "," == [])[0].node_name)) as $lost
| [.state.resources["database.subscription"][]?
  | select(IN(.attributes.subscriber_node; $lost[])).identifier] as $dropped
| select($dropped != [])
| del(.state.resources["database.subscription"][$dropped[].id])
# The Control Plane rejects a list in which a resource depends on one that is missing.
| (.state.resources[][] | select(.dependencies).dependencies) -= $dropped
