# Reduces the state of the databases in etcd to the fields that the forecast needs. The rest must stay out of
# the restore plan: Patroni keys can contain passwords, and other people may review the plan.
include "natural-order";

.patroni as $keys
| {$writtenAt, incident, nodes: [.instances | group_by(.scope | natural_key)[] | .[0].scope as $scope
  | {$scope, instances: map({id, host}), leader: $keys["\($scope)/leader"],
    isPaused: ($keys["\($scope)/config"].pause == true)}]}
