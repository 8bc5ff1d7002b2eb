# Prints the queries for one round of a database's verification, as lines of INSTANCE QUERY ARGUMENT.
# $round is one of these, in this order:
#   states     reads each instance's role and WAL positions
#   probes     makes each primary send a sync event (a test message) and close a WAL segment, because
#              statistics prove nothing about an idle primary. Also checks that each replica and its primary
#              have each other's latest commits, because a replica can be streaming although it has diverged
#   arrivals   checks that the sync events have arrived and the segments are archived. Then looks for signs
#              that the nodes have diverged
# The positions must be read before the sync events are sent. Otherwise a subscriber that is ahead of its
# provider's WAL would skip an event, and still seem to have received it.
include "answers";

merge_query_results | . as $db | (.nodes | length > 1) as $has_peers | .instances[] | . as {$id, $node}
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
