# Reads the etcd keys that read_etcd_database_state prints. Prints an object for each database node that has replicas,
# or whose promotion is blocked by a hold. Its fields include:
#   leader        the name in Patroni's leader key, or null
#   timeline      the highest timeline that Patroni knows of
#   position      the last WAL position that a primary published
#   synchronous   with synchronous_mode, the instances that are sure to have every acknowledged commit. If a
#                 commit needs only some of the standbys (quorum mode), only the primary is sure to have it
#   instances     the node's instances. `is_registered` means that an instance has a Patroni member key, and so could
#                 become the leader. `quarantine` is the record of its quarantine, or null. `is_given_up` means that
#                 its host has left the cluster before the database could drop it
. as {$instances, $holds, $quarantine, $removed, patroni: $keys}
| [$keys | to_entries[] | (.key / "/") as [$scope, $kind, $id] | select($kind == "members")
  | {$scope, $id, timeline: .value.timeline?}] as $members
| [($instances, $members | group_by(.scope)[] | select(length > 1)[0].scope),
  ($keys | to_entries[] | select(.value == "plan-recovery-hold").key | rtrimstr("/leader"))] | unique[] as $scope
| ($members | map(select(.scope == $scope))) as $registered
| $keys["\($scope)/config"] as $config | ($config.synchronous_mode | tostring | ascii_downcase) as $mode
| {$scope, database: ($scope / ":")[0], leader: $keys["\($scope)/leader"],
  timeline: ([1, $registered[].timeline, ($keys["\($scope)/history"] | .[]?[0] + 1)] | max),
  position: ($keys["\($scope)/status"].optime? // null),
  is_paused: ($config.pause == true), fenced: ($holds[$scope].fenced // []), was_paused: $holds[$scope].was_paused,
  is_strictly_synchronous: ($config | .synchronous_mode and .synchronous_mode_strict),
  synchronous: ($keys["\($scope)/sync"] | if $mode | IN("null", "false", "off") then null
    elif $mode == "quorum" and .quorum != 0 then [.leader] else [.leader] + (.sync_standby // "") / "," end),
  instances: [$instances[] | select(.scope == $scope) | .is_registered = IN(.id; $registered[].id)
    | .is_given_up = IN(.host; $removed[($scope / ":")[0]].lost_hosts[]?)
    | .id as $id | .quarantine = [$quarantine[]? | select(.id == $id)][0]]}
