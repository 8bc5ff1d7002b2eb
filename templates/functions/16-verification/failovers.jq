# Lists a database's recent failovers that still need a check for skipped commits. When Patroni fails over
# by itself, a subscriber can skip the new primary's first commits. The replication positions soon hide
# that.
# Failovers are found from timelines: each promotion begins one, and Patroni records its leader.
#   The same leader as in the previous timeline: it has only restarted, and has kept its own slots.
#   A different or unknown leader: this counts as a failover.
# Patroni records no leader for timeline 1. That leader is the one instance that was not created as a copy.
def list_unchecked_failovers($primaries):
  [. as $db | $primaries[] | . as $primary | $db.nodes[.node] as $node
    | ({"1": (select(.irregularities.is_copy == false).id // null)} + $node.leaders
      + {"\(.state.timeline)": .id}) as $leaders
    | .irregularities.timelines[]? | $leaders["\(.timeline)"] as $leader
    | select($leader == null or $leader != $leaders["\(.timeline - 1)"])
    | select(IN(.history; $node.checked_timelines[]?) | not)
    | {node: $primary.node, key: "\($db.id):\($primary.node)/\(.history)"}];
