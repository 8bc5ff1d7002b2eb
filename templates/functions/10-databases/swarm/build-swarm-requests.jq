# Reads a database's resources, and prints KIND NAME BODY for each network and service that is not in the lines of
# $networks and $services. A network keeps its subnet, which pg_hba.conf depends on. A service gets its host's new
# node id from $nodes and the network's name, and no replica if its instance is in the lines of $stopped.
def listed($lines): IN($lines / "\n" | .[]);

[.["swarm.network"][]? | select(.network_id != "")] as $stored
| ($stored | map({key: .network_id, value: .name}) | from_entries) as $network_names
| ($stored[] | select(.name | listed($networks) | not)
    | {Name: .name, Driver: .driver, Scope: .scope, CheckDuplicate: true,
      IPAM: {Config: [{Subnet: .subnet, Gateway: .gateway}]}}
    | "network \(.Name) \(tojson)"),
  (.["swarm.postgres_service_spec", "swarm.service_instance_spec"][]?.spec
    | select(.Name and (.Name | listed($services) | not))
    | ($nodes[.Labels["pgedge.host.id"]] // empty) as $node
    | .TaskTemplate.Placement.Constraints |= map(sub("^node.id==.*"; "node.id==\($node)"))
    | .TaskTemplate.Networks[].Target |= ($network_names[.] // .)
    | .Mode = {Replicated: {Replicas: (if .Labels["pgedge.instance.id"] | listed($stopped) then 0 else 1 end)}}
    | "service \(.Name) \(tojson)")
