# If the instances of a held node have diverged, each has commits that the others lack, and only the operator can decide
# which becomes the primary. These functions show the operator which commits each choice would keep.

# Compares the diverged instances of a node, and tells the operator how to choose the primary.
report_diverged_instances() {
  local decision="$1"
  local scope pairs pair first second next_xid sql forks='' control_host line
  scope=$(jq -r .scope <<<"${decision}")
  pairs=$(jq -r '.answered[] as $a | .answered[] | select(.id > $a.id)
    | "\($a.id),\(.id),\([$a.state.next_xid, .state.next_xid] | min)"' <<<"${decision}")
  for pair in ${pairs}; do
    IFS=, read -r first second next_xid <<<"${pair}"
    sql=$(sql_list_commits until="${next_xid}")
    forks+=$(ask_instances 60 "${scope%%:*}" postgres "${first} ${second}" commits "${sql}" | jq_compare_commits -c)
  done
  add_to_summary diverged node="${scope}"
  control_host=$(get_host_that_can_restart_instance '')
  jq_describe_choice -nr --arg control_host "${control_host}" <<<"${decision} ${forks}" \
    | while IFS= read -r line; do info "${line}"; done
}
