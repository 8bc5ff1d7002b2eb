# Reads a database's request, its description, the progress of its survivors and its removal record. Prints the record
# with an entry for each of $hosts. After a failed update the spec no longer lists them, so a retry keeps the first entries.
input as {$spec} | input as {$instances} | input as {$source_node} | input
| .voters = $voters / "\n" | .size = ($size // .size)
| reduce ([$spec | .nodes, .services | .[]?.host_ids[] | select(IN($hosts / "," | .[]))] | unique[]) as $host (.;
  # The spec lacks what a host was still waiting to get back.
  ((.hosts[$host] | select(.is_postponed)) // $spec) as {$nodes, $services}
  | .hosts[$host] = {$nodes, $services, $source_node, instances: [$instances[]? | select(.host_id == $host).id]})
# A postponed replica may have lost its node now, so its addition starts over.
| del(.hosts[].is_postponed)
