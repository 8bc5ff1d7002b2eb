# Records the nodes and services of each host that leaves a database, so that they can be added again later.
# Reads four inputs: the database's API request, its description from the API, the comparison of its
# surviving nodes, and etcd's list of removed hosts. Prints that list with a new entry for each of $hosts
# and $rebuilt. $rebuilt lists the hosts of a node that is being rebuilt. A retry keeps the entries of the
# first attempt, because after a failed update the spec no longer has those hosts.
input as {$spec} | input as {$instances} | input as {$source_node} | input
| .voters = $voters / "\n" | .size = ($size // .size)
| ($rebuilt / "," - $hosts / ",") as $staying | ($hosts / "," + $staying) as $leaving
| reduce ([$spec | .nodes, .services | .[]?.host_ids[] | select(IN($leaving[]))] | unique[]) as $host (.;
  # A host with is_postponed was removed before. It has rejoined, but some of its instances and services are
  # not back in the spec yet. So take its nodes and services from its earlier entry instead.
  ((.hosts[$host] | select(.is_postponed)) // $spec) as {$nodes, $services}
  | .hosts[$host] = {$nodes, $services, $source_node, instances: [$instances[]? | select(.host_id == $host).id]}
    + if IN($host; $staying[]) then {is_rebuilt: true} else {} end)
# Clear is_postponed on every host, so that the scripts plan afresh how to re-add its instances. The earlier
# plan could add a replica to a node that this removal drops.
| del(.hosts[].is_postponed)
