# Lists the recent failovers of a database's nodes that have not been checked for skipped commits. When Patroni
# fails over by itself, a subscriber can skip the new primary's first commits, and the replication positions soon
# show no trace of that.
# Each promotion begins a timeline, and Patroni records that timeline's leader. If two timelines in a row have
# the same leader, the leader has only restarted, and nothing was skipped. If a leader is unknown, a failover is
# assumed. Patroni records no leader for timeline 1, but that leader must be the only instance whose data did
# not begin as a copy.
def list_unchecked_failovers($primaries):
  [. as $db | $primaries[] | . as $primary | $db.nodes[.node] as $node
    | ({"1": (select(.irregularities.is_copy == false).id // null)} + $node.leaders
      + {"\(.state.timeline)": .id}) as $leaders
    | .irregularities.timelines[]? | $leaders["\(.timeline)"] as $leader
    | select($leader == null or $leader != $leaders["\(.timeline - 1)"])
    | select(IN(.history; $node.checked_timelines[]?) | not)
    | {node: $primary.node, key: "\($db.id):\($primary.node)/\(.history)"}];
