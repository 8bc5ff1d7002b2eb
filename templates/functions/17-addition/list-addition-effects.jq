# Prints a line for each effect of adding hosts back to database $id, in the format of announce_planned_effects. The
# operator is asked to confirm these effects. The input is the output of jq_plan_addition.
def names: join(", ");
def as_csv: join(",");

any(.actions[]; .action == "verify" and .is_unchecked) as $opens_unchecked
| .actions[] | . as {$request}
| if .is_unchecked and .action == "complete" then
    "\($id):\(.nodes[]) incomplete is left INCOMPLETE: it may lack rows, and its sequences may hand out keys that are in use"
  elif .is_unchecked then "\($id):\(.nodes[]) opened-unchecked is OPENED to clients UNCHECKED: rows written there may never replicate"
  elif .action == "withdraw" then
    "\($id) withdrawn:\(.withdrawn | as_csv) loses what the failed attempt has put on \(.withdrawn | names), with its data"
  elif .action == "add" then
    ($request.spec.nodes[] | select(.source_node)
      | "\($id):\(.name) copied:\(.source_node):\(.host_ids | as_csv) is copied from \(.source_node) to \(.host_ids | names), while \(.source_node) keeps running"),
    (select(.is_forced and (.is_sent | not))
      | "\($id) new-passwords gets new etcd passwords for Patroni. If that update stalls, its primaries step down"),
    (select(.hosts == []) | "\($id) new-members gets the current etcd members in its Patroni configuration"),
    (select(.hosts != []) | "\($id) re-added:\(.hosts | as_csv) gets back the instances and services that it had on \(.hosts | names)")
  elif .action == "open" then
    (select($opens_unchecked | not) | "\($id):\(.nodes[]) closed is closed to clients until it is complete"),
    (select(.hosts != []) | "\($id) re-added:\(.hosts | as_csv) gets back the instances and services that it had on \(.hosts | names)")
  elif .action == "complete" then "\($id):\(.nodes[]) completed gets its sequences and settings, and the rows of the node that it is copied from"
  elif .action == "back-up" then "\($id) backed-up takes the first backups of its new nodes"
  else empty end,
  (.reset_services[]? | "\($id) resets-service:\(.) loses the tokens and users of service \(.)")
