# Prints the lost hosts that a database still uses, separated by commas. Reads the API's description of the database,
# the record of its removed hosts, and the API's list of hosts. $named lists the hosts that this run removes.
# A host that has left the cluster earlier counts too, unless it has joined again and runs an instance of the database.
# If the database has failed, such a host counts even if it is no longer listed, because its removal has not finished.
include "natural-order";

input as $database | input as {$lost_hosts} | [input[] | select(.status.state == "healthy").id] as $healthy
| [$database.instances[]? | select(.state == "available").host_id | select(IN($healthy[]))] as $running
| ($named / "," + ($lost_hosts // []) - $running) as $lost
| [$database | (.spec | .nodes, .services | .[]?.host_ids[]), (.instances, .service_instances | .[]?.host_id)]
  + (if $database.state == "failed" then $lost_hosts else [] end)
| map(select(IN($lost[]))) | unique_names | join(",")
