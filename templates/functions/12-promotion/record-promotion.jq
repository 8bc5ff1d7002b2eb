# Builds the JSON object that tracks an unfinished promotion in etcd. Reads three inputs: the node's
# existing object (or null), and the results of list-peers.sql and progress.sql on the instance to promote.
# $instance names that instance, but is empty before its Spock slots have been renamed. If a subscriber is
# still unchecked from an earlier promotion of this node, its entry keeps the lower of the old and new WAL
# positions. That is because the subscriber may have diverged at either promotion.
input as $earlier | input as $peers | input as $progress
| ($earlier | select(.is_promoted).peers) // {} | . as $unchecked
| {$may_lag, peers: ($peers | with_entries(.key as $peer | .value += ($progress[$peer] | {received_until})
    | .value |= (. as $now | [$unchecked[$peer] // empty, $now] | min_by(.position) | .has_slot = $now.has_slot)))}
| .read_only = (($earlier.read_only // []) + [select($may_lag or any(.peers[]; .has_slot | not)) | $instance]
  - [""] | unique)
