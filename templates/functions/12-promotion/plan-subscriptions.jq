# Reads the result of read_records, a database, and the profiles of its instances. Prints a line with the nodes that
# should have answered, a line with the primaries, a line with the promoted nodes and peers that have not answered or `-`,
# and a line for each peer of a promoted node that can be dealt with now:
# the promoted node's scope, the peer, the primary of each or `removed`, and the promoted node's slots.
input as {$holds, $promotions} | input as {$id, $spec, $instances}
| INDEX(input | to_entries[] | (.value.profile | values) + {instance: .key}; .node) as $profiles
| [$spec.nodes[].name | select($holds["\($id):\(.)"] | not)] as $unheld
| [$unheld[] | select($promotions["\($id):\(.)"].is_promoted)] as $promoted
| ([$unheld[] | select(IN($promoted[], ($instances[]? | select(.host_id == $host).node_name)))]
    - ($profiles | keys) | join(", ")),
  ([$profiles[].instance] | join(" ")),
  ([$promoted[] | ., ($promotions["\($id):\(.)"].peers | keys[]) | select(IN($unheld[]))]
    - ($profiles | keys) | unique | if . == [] then "-" else join(", ") end),
  ($promoted[] | "\($id):\(.)" as $scope | ($profiles[.] | values) as $own | $promotions[$scope].peers | keys[]
    | select($profiles[.] or (IN($spec.nodes[].name) | not))
    | "\($scope) \(.) \($own.instance) \($profiles[.].instance // "removed") \($own.slots | join(","))")
