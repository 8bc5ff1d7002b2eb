# After a promotion in $node, compares the new primary with the subscriber $peer: how many of the old
# primary's commits has each received? The inputs are etcd's record of the promotion, and the replication
# progress of $peer. The result includes:
#   is_ahead   whether $peer has received commits from the old primary that the new primary lacks
#   time       the time of the last commit that both have, or null if $peer has applied none recently
#   position   an LSN at which $peer can resume without skipping any commit
#   losses     how far each of the two has got in the commits of $node, so that a repair can copy the rest
input.peers[$peer] as $promotion | ($promotion.last_commit | tonumber) as $last_commit | input[$node]
| ((.last_applied // 0 | tonumber) > $last_commit) as $has_later_commits
| ($has_later_commits or (.last_applied == null and .lsn > $promotion.position)) as $is_ahead
| {slot, received_until, $is_ahead,
  time: (if $has_later_commits then $promotion.last_commit else .last_applied end),
  position: ([.lsn, $promotion.position] | min),
  losses: [{$node, origin: $node, after: $last_commit, reached: $last_commit},
    {node: $peer, origin: $node,
      after: (if $is_ahead or ($promotion.has_slot | not) then .received_at_least | tonumber else $last_commit end),
      reached: (if $is_ahead then .received_until | tonumber else $last_commit end)}]}
