# Finds the subscribers (peers) that can resume replication from a promoted node now. Reads the result of
# read_etcd_database_state, the API's description of a database, and its primaries' replication metadata. Prints these
# lines:
#   1      the nodes to wait for: those that have not answered, but are promoted or have an instance on $host
#   2      the primaries that have answered
#   3      the promoted nodes and their peers that have not answered, or `-`
#   rest   one for each peer that can be handled now: the promoted node as DATABASE:NODE, the peer, the promoted node's
#          primary, the peer's primary or `removed`, and the promoted node's slots
input as {$holds, $promotions} | input as {$id, $spec, $instances}
| INDEX(input | to_entries[] | (.value.node_metadata | values) + {instance: .key}; .node) as $metadata
| [$spec.nodes[].name | select($holds["\($id):\(.)"] | not)] as $unheld
| [$unheld[] | select($promotions["\($id):\(.)"].is_promoted)] as $promoted
| ([$unheld[] | select(IN($promoted[], ($instances[]? | select(.host_id == $host).node_name)))]
    - ($metadata | keys) | join(", ")),
  ([$metadata[].instance] | join(" ")),
  ([$promoted[] | ., ($promotions["\($id):\(.)"].peers | keys[]) | select(IN($unheld[]))]
    - ($metadata | keys) | unique | if . == [] then "-" else join(", ") end),
  ($promoted[] | "\($id):\(.)" as $scope | ($metadata[.] | values) as $own | $promotions[$scope].peers | keys[]
    | select($metadata[.] or (IN($spec.nodes[].name) | not))
    | "\($scope) \(.) \($own.instance) \($metadata[.].instance // "removed") \($own.slots | join(","))")
