# Builds the Docker API requests that recreate a database's missing networks and services, as lines of KIND NAME BODY.
# Reads the database's resources. $networks and $services list the existing names, one per line.
# A network keeps its old subnet, because pg_hba.conf depends on it. A service is pinned to its host's new Swarm node id
# from $nodes. It refers to networks by name, because their ids change. An instance in $stopped is scaled to 0.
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
