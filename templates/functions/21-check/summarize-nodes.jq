# Reads the databases' state in etcd, and keeps only what the forecast needs. Patroni's keys can contain passwords, and
# a plan is shown to other people.
include "natural-order";

.patroni as $keys
| {$writtenAt, nodes: [.instances | group_by(.scope | natural_key)[] | .[0].scope as $scope
  | {$scope, instances: map({id, host}), leader: $keys["\($scope)/leader"],
    isPaused: ($keys["\($scope)/config"].pause == true)}]}
