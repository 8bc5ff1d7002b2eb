# Reads a database's request, its description, the progress of its survivors and its removal record. Prints the record
# with an entry for each of $hosts, and of the hosts of a $rebuilt node. After a failed update the spec no longer lists
# them, so a retry keeps the first entries.
input as {$spec} | input as {$instances} | input as {$source_node} | input
| .voters = $voters / "\n" | .size = ($size // .size)
| ($rebuilt / "," - $hosts / ",") as $staying | ($hosts / "," + $staying) as $leaving
| reduce ([$spec | .nodes, .services | .[]?.host_ids[] | select(IN($leaving[]))] | unique[]) as $host (.;
  # The spec lacks what a host was still waiting to get back.
  ((.hosts[$host] | select(.is_postponed)) // $spec) as {$nodes, $services}
  | .hosts[$host] = {$nodes, $services, $source_node, instances: [$instances[]? | select(.host_id == $host).id]}
    + if IN($host; $staying[]) then {is_rebuilt: true} else {} end)
# A postponed replica may have lost its node now, so its addition starts over.
| del(.hosts[].is_postponed)
