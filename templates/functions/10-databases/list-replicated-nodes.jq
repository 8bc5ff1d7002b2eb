# Reads the instances and Patroni's keys, and prints the nodes for get_replicated_nodes.
input as $instances | input as $keys
| [$keys | to_entries[] | (.key / "/") as [$scope, $kind, $id] | select($kind == "members")
  | {$scope, $id, timeline: .value.timeline?}] as $members
| [($instances, $members | group_by(.scope)[] | select(length > 1)[0].scope),
  ($keys | to_entries[] | select(.value == $hold).key | rtrimstr("/leader"))] | unique[] as $scope
| ($members | map(select(.scope == $scope))) as $registered
| $keys["\($scope)/config"] as $config
| {$scope, database: ($scope / ":")[0], leader: $keys["\($scope)/leader"],
  timeline: ([1, $registered[].timeline, ($keys["\($scope)/history"] | .[]?[0] + 1)] | max),
  position: ($keys["\($scope)/status"].optime? // null),
  is_paused: ($config.pause == true),
  is_strictly_synchronous: ($config | .synchronous_mode and .synchronous_mode_strict),
  synchronous: (if $config.synchronous_mode | IN(null, false, "off") then null
    else $keys["\($scope)/sync"] | "\(.leader // ""),\(.sync_standby // "")" / "," end),
  instances: [$instances[] | select(.scope == $scope) | .is_registered = IN(.id; $registered[].id)]}
