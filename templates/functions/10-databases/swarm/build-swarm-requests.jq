# Reads a database's resources, and prints a Docker API request, as KIND NAME BODY, for each network and service that is
# missing from $networks and $services (one name per line). A network keeps its old subnet, because pg_hba.conf depends
# on the subnet. A service is pinned to its host's new Swarm node id from $nodes, and refers to networks by name instead
# of by their old ids. The service of an instance listed in $stopped is created with 0 replicas.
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
