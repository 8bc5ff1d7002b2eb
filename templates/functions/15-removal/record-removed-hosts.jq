# Records what each leaving host had, so that it can be added again later. Reads a database's API request, its
# description, the progress of its survivors and its removal record. Prints the record with an entry for each of $hosts,
# and for each host of a node that is being rebuilt ($rebuilt). After a failed update the spec no longer lists those
# hosts, so a retry keeps the entries from the first attempt.
input as {$spec} | input as {$instances} | input as {$source_node} | input
| .voters = $voters / "\n" | .size = ($size // .size)
| ($rebuilt / "," - $hosts / ",") as $staying | ($hosts / "," + $staying) as $leaving
| reduce ([$spec | .nodes, .services | .[]?.host_ids[] | select(IN($leaving[]))] | unique[]) as $host (.;
  # A postponed host has rejoined, but has not got all of its instances and services back yet. The spec lacks
  # those, so they are taken from its earlier entry.
  ((.hosts[$host] | select(.is_postponed)) // $spec) as {$nodes, $services}
  | .hosts[$host] = {$nodes, $services, $source_node, instances: [$instances[]? | select(.host_id == $host).id]}
    + if IN($host; $staying[]) then {is_rebuilt: true} else {} end)
# This removal may drop the node that a postponed replica was waiting to join, so every postponed addition is
# planned again from the start.
| del(.hosts[].is_postponed)
