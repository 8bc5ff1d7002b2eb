# Reads the nodes as they are now. Prints SCOPE INSTANCE HOST for all but the primary of each node in $restored whose
# primary may have changed.
  . as $current | $restored[] as $before | ($current | map(select(.scope == $before.scope))[0]) as $now
  | select($now.leader == null or ($now.leader | IN("plan-recovery-hold", $before.leader) | not))
  | ($now // $before).instances[] | select(.id != $now.leader) | "\(.scope) \(.id) \(.host)"
