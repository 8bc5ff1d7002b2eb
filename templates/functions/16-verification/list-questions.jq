# Prints INSTANCE SUBJECT ARGUMENT for each question of a $round:
#   states     where each instance is. This comes before any sync event, which a node that is ahead of its provider
#              would get past without receiving anything
#   probes     each primary sends a sync event and closes a WAL segment, because counters prove nothing while it is idle.
#              A replica can stream from a primary whose history is not its own, so commits are compared both ways
#   arrivals   whether those have arrived, and then whether the nodes have diverged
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
