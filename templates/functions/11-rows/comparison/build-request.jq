# Builds request.json, the input of a row comparison. Reads four JSON values:
#   the output of gather_row_divergence_evidence
#   the addresses of the nodes
#   {NODE: SOURCE} for the newly copied nodes
#   the --approve IDs that have already been applied
include "closing-rule";

input | . as {$verdict} | input as $addresses | input as $copies | input as $used
| (.notes != "" and .notes != $verdict.notes) as $has_new_notes
| {$database, $run, $source, $is_accepting, $has_other_schema, $patience,
  nodes: [.nodes[] | {node, instance, replayed, recent_from, copy_of: $copies[.node]} + $addresses[.node]],
  losses: [.losses[] | select($is_accepting | not) | .origin_id = $addresses[.origin].id],
  is_total: ($is_requested or $is_accepting or $verdict.is_total or $has_new_notes),
  earlier_gaps: ($verdict.gaps + [.nodes[] | {node, name: null, cause: (
    (select($has_new_notes) | "may lack rows, according to a saved warning"),
    # A result saved by plan 0.4 or older does not say which node lacks rows. So every node is suspected.
    ($verdict | select(.gaps == null and any(.questions, .accepted; length > 0)) | "has differed from another node in an earlier comparison"))}]),
  approved: ($approved / ","), $used, closing_rule: closing_rule, notes} + ($verdict | {checked, tables, accepted})
# Shorten long lists, because this JSON must fit into one argument of psql. Instead of over 500 tables,
# compare all tables. In over 200 earlier gaps, replace each table name with "*", which means every table.
| if (.tables | length) > 500 then .is_total = true | .tables = [] else . end
| .earlier_gaps |= (if length > 200 then map(.name = (null, (.name | values | "*"))) else . end | unique)
