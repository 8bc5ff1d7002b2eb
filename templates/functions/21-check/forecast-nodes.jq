# Predicts for each database node whether it will keep its primary, get a new one, or stay read-only. The
# prediction is not binding. Phase 3 later applies the same rule to decide which nodes to hold, and
# decide-hold.jq chooses the instance to promote.
include "natural-order";
include "orchestrator-plan";

# Reads a database node, and prints what the restore will do to it, as an effect for the restore plan.
def forecast_node($facts; $promotion; $running; $destroyed):
  . as {$scope, $leader, $isPaused} | .instances
  | map(.host) as $hosts | ($hosts - $running) as $down | ($hosts - $down) as $up | ($down - $destroyed) as $awaited
  | (map(select(.id == $leader))[0].host) as $primary
  | ($facts | restarts_instances) as $restarts
  | def keep($host): {kind: "keeps-primary", $host, restarting: [$up[] | select($restarts and . == $facts.host)]};
    def promote($kind): {$kind, hosts: $up, without: ($down | unique_names)};
  {subject: $scope} + if $up == [] and $awaited == [] then {kind: "is-lost", hosts: ($down | unique_names)}
    elif $up == [] then {kind: "waits", hosts: ($awaited | unique_names)}
    elif length == 1 then keep($up[0])
    elif $promotion.rule == "keep-primaries" and IN($primary; $up[]) then keep($primary)
    elif $isPaused then {kind: "is-paused"}
    elif $awaited == [] then promote("is-promoted")
    elif $awaited - $promotion.lostHosts == [] then
      if $promotion.mayFailOver and $leader != "plan-recovery-hold" then promote("is-promoted-if-caught-up")
      else {kind: "is-held", hosts: ($awaited | unique_names)} end
    # All the hosts that the node waits for are client hosts. Their Postgres may still be running, because a
    # loss of quorum is enough to make their Control Plane exit.
    elif $awaited - [$facts.servers[].id] == $awaited then
      {kind: "is-promoted-if-running", hosts: ($awaited | unique_names)}
    else {kind: "is-held", hosts: ($awaited | unique_names)} end;
