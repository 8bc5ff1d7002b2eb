# Reads the record of a node's last promotion or null, the result of list-peers.sql on an instance, and its progress.
# $instance is empty before its slots are parked.
# A peer that has not been checked since an earlier promotion is compared with the earlier of the two.
input as $earlier | input as $peers | input as $progress
| ($earlier | select(.is_promoted).peers) // {} | . as $unchecked
| {$may_lag, peers: ($peers | with_entries(.key as $peer | .value += ($progress[$peer] | {received_until})
    | .value |= (. as $now | [$unchecked[$peer] // empty, $now] | min_by(.position) | .has_slot = $now.has_slot)))}
| .read_only = (($earlier.read_only // []) + [select($may_lag or any(.peers[]; .has_slot | not)) | $instance]
  - [""] | unique)
