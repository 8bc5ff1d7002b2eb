# Lists the instances that a rollback must stop. Reads the nodes as they are now, and compares them with $restored, the
# nodes at the time of the restore. For each node whose primary may have changed, prints SCOPE INSTANCE HOST for every
# instance except the current primary.
  . as $current | $restored[] as $before | ($current | map(select(.scope == $before.scope))[0]) as $now
  | select($now.leader == null or ($now.leader | IN("plan-recovery-hold", $before.leader) | not))
  | ($now // $before).instances[] | select(.id != $now.leader) | "\(.scope) \(.id) \(.host)"
