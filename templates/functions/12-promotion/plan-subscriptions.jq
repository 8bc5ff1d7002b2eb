# Finds the subscribers that can resume replication from a promoted node now. Reads three inputs: the result
# of read_etcd_database_state, the API's description of a database, and the replication metadata from each
# primary that has answered. Prints:
#   line 1   the nodes to wait for: any with no answer yet that is promoted or has an instance on $host
#   line 2   the primaries that have answered
#   line 3   the promoted nodes and subscribers that have not answered, or `-`
#   then     for each subscriber that is ready: DATABASE:NODE SUBSCRIBER PRIMARY SUBSCRIBER_PRIMARY SLOTS
# NODE, PRIMARY and SLOTS describe the promoted node. SUBSCRIBER_PRIMARY is `removed` for a removed node.
# Decides: where each subscription resumes.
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
