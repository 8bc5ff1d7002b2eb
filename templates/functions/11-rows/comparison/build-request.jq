# Reads an observation (see observe_rows), the nodes' addresses and {NODE: SOURCE} of the new copies. Prints the request.
input | . as {$verdict} | input as $addresses | input as $copies
| {$database, $source, $is_accepting, $has_other_schema, $patience, $seconds,
  nodes: [.nodes[] | {node, instance, replayed, recent_from, copy_of: $copies[.node]} + $addresses[.node]],
  losses: [.losses[] | select($is_accepting | not) | .origin_id = $addresses[.origin].id],
  is_total: ($is_requested or $is_accepting or $verdict.is_total or (.notes != "" and .notes != $verdict.notes)
    or any(.nodes[]; .replayed == [])),
  approved: ($approved / ","), notes} + ($verdict | {checked, tables, accepted})
# The request has to fit into one argument of psql.
| if (.tables | length) > 500 then .is_total = true | .tables = [] else . end
