# Reads an update request and the API's description of the database. Prints an instance of a node whose instances in
# that request are all stopped, and listed in $stopped. Prints nothing if there is no such node.
input as {$spec} | input as {$instances}
| first($spec.nodes[] as $node
  | [$instances[]? | select(.node_name == $node.name and IN(.host_id; $node.host_ids[]))]
  | select(. != [] and all(IN(.state; "stopped", "unknown") and IN(.id; $stopped / "\n" | .[])))[0].id)
