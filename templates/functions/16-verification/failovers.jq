# Lists the recent promotions of a database's nodes that nobody has checked for skipped commits. When Patroni
# fails over by itself, a subscriber can skip the first commits of the new primary, and the positions soon
# show no trace of that. Each promotion begins a timeline, and Patroni records who led it. An instance that
# has led the previous timeline too has only restarted, and has kept its own slots. Patroni does not record
# who led the first timeline, but that is the only instance whose data is not a copy. A promotion by an
# unknown instance counts as a failover.
def list_unchecked_failovers($primaries):
  [. as $db | $primaries[] | . as $primary | $db.nodes[.node] as $node
    | ({"1": (select(.irregularities.is_copy == false).id // null)} + $node.leaders
      + {"\(.state.timeline)": .id}) as $leaders
    | .irregularities.timelines[]? | $leaders["\(.timeline)"] as $leader
    | select($leader == null or $leader != $leaders["\(.timeline - 1)"])
    | select(IN(.history; $node.checked_timelines[]?) | not)
    | {node: $primary.node, key: "\($db.id):\($primary.node)/\(.history)"}];
