# Describes the effects of removing hosts from a database, for the confirmation prompt. Reads the database and the
# result of plan-removal.jq. Prints `effects` (lines for announce_planned_effects) and `dropped` (the nodes and replicas
# that go). The instances are checked as well as the spec, because an unfinished update may already have taken the lost
# hosts out of the spec.
include "natural-order";

def names: unique_names | join(", ");
# Joins names without spaces, so that the list is one word of an effect's line.
def field: unique_names | join(",");

input as {$id, $spec, $instances} | input as $plan
| [($spec.nodes[] | {name, host: .host_ids[]}), ($instances[]? | {name: .node_name, host: .host_id})]
| group_by(.name | natural_key) | map(.[0].name as $name
  | [$plan.request.spec.nodes[] | select(.name == $name).host_ids[]] as $kept
  | {$name, $kept, lost: (map(.host) - $kept)})
| {dropped: map(select(.lost != [])
    | (if .kept == [] then "" else "the instance of " end) + "\($id):\(.name) on \(.lost | unique_names | join(" and "))"),
  effects: [(.[] | "\($id):\(.name) " +
      if .name == $plan.rebuilt then "rebuilt:\(.lost | field) is made read-only, dumped to a file, and DROPPED on \(.lost | names)"
      elif .kept == [] then "dropped:\(.lost | field) is DROPPED, with any rows not yet replicated from \(.lost | names)"
      elif .lost != [] then
        "shrinks:\(.lost | field):\(.kept | field) loses its instance on \(.lost | names), and keeps running on \(.kept | names)"
      else "kept:\(.kept | field) keeps running on \(.kept | names)" end),
    ($spec.services[]? | (.host_ids - (.host_ids - $plan.hosts) | select(. != [])) as $lost
      | "\($id) loses-service:\(.service_id):\($lost | field) loses service \(.service_id) on \($lost | names)"),
    ($spec.services[]? | select(.host_ids - $plan.hosts != []
        and (.database_connection.target_nodes // [] | . != [] and . - $plan.dropped == []))
      | "\($id) untargets-service:\(.service_id) lets service \(.service_id) use ANY node, because all of its target_nodes are dropped"),
    ($plan.actions[] | select($plan.survivors[1]).action
      | if . == "repair" then "\($id) compared first has its rows compared, if a surviving node has missed commits"
        elif . == "accept" then "\($id) stays-diverged keeps any differences between its surviving nodes" else empty end)]}
