# Verification queries a database's instances in three rounds. Prints INSTANCE QUERY ARGUMENT for each query of $round:
#   states     reads each instance's role and WAL positions. This must come before any sync event is sent: a subscriber
#              that is ahead of its provider's WAL would otherwise seem to have received an event that it has skipped
#   probes     each primary sends a sync event (a test message) and closes a WAL segment, because statistics prove
#              nothing about an idle primary. A replica can be streaming although its history has diverged from its
#              primary's, so each of the two is also checked for the latest commits of the other
#   arrivals   checks that the sync events have arrived and the segments are archived, and then looks for signs that
#              the nodes have diverged
include "answers";

read_answers | . as $db | (.nodes | length > 1) as $has_peers | .instances[] | . as {$id, $node}
| [$db.instances[] | select(.node == $node and .state.is_primary == false)] as $replicas
| if $round == "states" then "\($id) \("state", "readiness", (select($has_peers) | "spock", "progress"))"
  elif .state.is_primary | not then empty
  elif $round == "probes" then
    (select($has_peers) | "\($id) sync_event"),
    (select(.state.is_archiving) | "\($id) segment"),
    (select(any([.readiness.ready_slots[]?] - ($replicas[] | [.readiness.ready_slots[]?]); . != []))
      | "\($id) \("snapshot", "open_transactions")"),
    "\($replicas[].id) contains:\($id) \(.first.commits | values)",
    ($replicas[] | "\($id) contains:\(.id) \(.state.commits | values)")
  else
    "\($id) archived \(.first.segment | values)",
    (select($has_peers) | "\($id) received"),
    (select(.spock and $db.run.purpose == "verdict")
      | "\($id) irregularities \($db.verdict.checked[$node] // "")", "\($id) schema")
  end
