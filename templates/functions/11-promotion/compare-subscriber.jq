# Reads the record of the promotion of $node, and the progress of $peer. Prints the state of its subscription:
#   time       of the last commit that both have, or null if it has applied none recently
#   position   where it can resume without skipping anything
input.peers[$peer] as $promotion | input[$node]
| ((.last_applied // 0 | tonumber) > ($promotion.last_commit | tonumber)) as $has_later_commits
| {slot, received_until, has_slot: $promotion.has_slot, last_commit: $promotion.last_commit,
  is_ahead: ($has_later_commits or (.last_applied == null and .lsn > $promotion.position)),
  time: (if $has_later_commits then $promotion.last_commit else .last_applied end),
  position: ([.lsn, $promotion.position] | min)}
