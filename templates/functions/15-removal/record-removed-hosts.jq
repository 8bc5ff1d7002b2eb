# Records the nodes and services of each host that leaves a database, so that they can be added again later. Reads the
# database's API request, its description, the comparison of its surviving nodes, and etcd's list of removed hosts.
# Prints that list with a new entry for each of $hosts, and for each host of a node that is being rebuilt ($rebuilt).
# A retry keeps the entries of the first attempt, because after a failed update the spec no longer has those hosts.
input as {$spec} | input as {$instances} | input as {$source_node} | input
| .voters = $voters / "\n" | .size = ($size // .size)
| ($rebuilt / "," - $hosts / ",") as $staying | ($hosts / "," + $staying) as $leaving
| reduce ([$spec | .nodes, .services | .[]?.host_ids[] | select(IN($leaving[]))] | unique[]) as $host (.;
  # The flag is_postponed means that a host has rejoined, but still lacks some of its instances and services.
  # Those are not in the spec yet, so they are taken from the host's earlier entry.
  ((.hosts[$host] | select(.is_postponed)) // $spec) as {$nodes, $services}
  | .hosts[$host] = {$nodes, $services, $source_node, instances: [$instances[]? | select(.host_id == $host).id]}
    + if IN($host; $staying[]) then {is_rebuilt: true} else {} end)
# Clear is_postponed on every host, so that the re-adding of its instances is planned again from the start. The
# earlier plan may be obsolete: it may give the host a replica of a node that this removal drops.
| del(.hosts[].is_postponed)
