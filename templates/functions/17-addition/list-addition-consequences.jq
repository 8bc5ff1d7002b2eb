# Reads the plan for adding hosts to database $id, and prints a line for each effect that the operator is asked to
# confirm. The first word of a line is the database or node that is affected.
def names: join(", ");

.actions[] | . as {$request}
| if .action == "withdraw" then "\($id) loses what the failed attempt has put on \(.withdrawn | names), with its data"
  elif .action == "add" then
    ($request.spec.nodes[] | select(.source_node)
      | "\($id):\(.name) is copied from \(.source_node) to \(.host_ids | names), while \(.source_node) keeps running"),
    (select(.is_forced and (.is_sent | not))
      | "\($id) gets new etcd passwords for Patroni. If that update stalls, its primaries step down"),
    (select(.hosts == []) | "\($id) gets the current etcd members in its Patroni configuration"),
    (select(.hosts != []) | "\($id) gets back the instances and services that it had on \(.hosts | names)")
  elif .action == "open" then
    "\($id):\(.nodes[]) is closed to clients until it is complete",
    (select(.hosts != []) | "\($id) gets back the instances and services that it had on \(.hosts | names)")
  elif .action == "complete" then "\($id):\(.nodes[]) gets its sequences and settings, and the rows of the node that it is copied from"
  elif .action == "back-up" then "\($id) takes the first backups of its new nodes"
  else empty end,
  (.reset_services[]? | "\($id) loses the tokens and users of service \(.)")
