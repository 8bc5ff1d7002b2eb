# Lists the instances that a rollback must stop, as SCOPE INSTANCE HOST. If a node's primary may have
# changed since the restore, all of its instances are listed except the current primary.
# The input is the nodes as they are now. $restored is the nodes as they were at the restore.
  . as $current | $restored[] as $before | ($current | map(select(.scope == $before.scope))[0]) as $now
  | select($now.leader == null or ($now.leader | IN("plan-recovery-hold", $before.leader) | not))
  | ($now // $before).instances[] | select(.id != $now.leader) | "\(.scope) \(.id) \(.host)"
