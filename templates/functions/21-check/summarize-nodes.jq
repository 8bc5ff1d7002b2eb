# Reads the databases' state in etcd, and keeps only the fields that forecast_node needs. Patroni's keys can contain
# passwords, which must stay out of the restore plan, because other people may review it.
include "natural-order";

.patroni as $keys
| {$writtenAt, nodes: [.instances | group_by(.scope | natural_key)[] | .[0].scope as $scope
  | {$scope, instances: map({id, host}), leader: $keys["\($scope)/leader"],
    isPaused: ($keys["\($scope)/config"].pause == true)}]}
