# Builds the JSON object that tracks an unfinished promotion in etcd. Reads the node's existing object or null,
# and then two results from the instance to promote: list-peers.sql and progress.sql. $instance is empty until
# the instance's Spock slots have been renamed.
# This node may have been promoted before, with a subscriber's position still unchecked. That subscriber may
# have diverged at either promotion, so its entry keeps the lower of the two WAL positions.
input as $earlier | input as $peers | input as $progress
| ($earlier | select(.is_promoted).peers) // {} | . as $unchecked
| {$may_lag, peers: ($peers | with_entries(.key as $peer | .value += ($progress[$peer] | {received_until})
    | .value |= (. as $now | [$unchecked[$peer] // empty, $now] | min_by(.position) | .has_slot = $now.has_slot)))}
| .read_only = (($earlier.read_only // []) + [select($may_lag or any(.peers[]; .has_slot | not)) | $instance]
  - [""] | unique)
