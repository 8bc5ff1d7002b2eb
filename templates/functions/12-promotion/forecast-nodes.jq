# Predicts for each database node whether it will keep its primary, get a new one, or stay read-only. The real decisions
# are made by block_unsafe_promotions and jq_decide_hold. Reads the instances and Patroni's etcd keys, or an empty
# object if they could not be read. $silent lists the hosts without a running Control Plane, and $off the client hosts
# whose machine does not answer at all. Prints:
#   lines            a line for each node: its name, and then the prediction
#   promotes         whether phase 4 may promote a replica
#   trusts_leaders   whether the prediction relies on the restored leader keys, which are wrong after a missed failover
def names: unique | join(", ");

def forecast($leader; $is_paused):
  map(.host) as $hosts | ($hosts - $silent / "\n") as $up | ($hosts - $up) as $down
  | ($down - $destroyed / ",") as $awaited | (map(select(.id == $leader))[0].host) as $primary
  | def keep($host): {text: ("keeps its primary on \($host)"
      + if $host == $restarted then ", which restarts, and is down until etcd is back"
        elif IN($restarted; $up[]) then ". Its replica on \($restarted) restarts" else "" end)};
    def promote($condition): {promotes: true, text: ("gets a primary on \($up | join(" or "))\($condition)"
      + if $down == [] then "" else ", without the commits that only \($down | names) has" end)};
  if $up == [] and $awaited == [] then {text: "is down with \($down | names). It is not dropped yet"}
  elif $up == [] then {text: "is down, and waits for \($awaited | names)"}
  elif length == 1 then keep($up[0])
  elif $current == "yes" and IN($primary; $up[]) then keep($primary)
  elif $is_paused then {text: "is read-only, because its Patroni is paused"}
  elif $awaited == [] then promote("")
  elif $current == "yes" and $leader != "plan-recovery-hold" and ($awaited - $servers / " " - $off / "\n") == [] then
    promote(" if that replica has caught up")
  # The Control Plane of a client host may have exited because quorum was lost, while its Postgres still runs.
  elif $awaited - $servers / " " == $awaited then
    {promotes: true, text: "gets a primary if Postgres is running on \($awaited | names), and is otherwise read-only"}
  else {text: "is read-only until it can be compared with \($awaited | names)"} end;

if .instances == null then
  {promotes: true, trusts_leaders: ($current == "yes"), lines: [
    "databases are not known until etcd is back. No node is dropped",
    "databases may get a replica promoted, without the commits that only a lost primary has"]}
else
  .keys as $keys | (.instances | group_by(.scope)) as $nodes
  | [$nodes[] | .[0].scope as $scope | forecast($keys["\($scope)/leader"]; $keys["\($scope)/config"].pause)
    + {$scope}]
  | {promotes: any(.promotes), trusts_leaders: ($current == "yes" and any($nodes[]; length > 1)),
    lines: map("\(.scope) \(.text)")}
end
