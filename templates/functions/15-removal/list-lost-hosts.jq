# Prints the lost hosts that a database still uses, separated by commas. Reads the API's description of the database,
# the record of its removed hosts, and the API's list of hosts. $named lists the hosts that this run removes.
# A host that has left the cluster earlier counts too, unless it has joined again and runs an instance of the database.
include "natural-order";

input as $database | input as {$lost_hosts} | [input[] | select(.status.state == "healthy").id] as $healthy
| [$database.instances[]? | select(.state == "available").host_id | select(IN($healthy[]))] as $running
| ($named / "," + ($lost_hosts // []) - $running) as $lost
| [$database | (.spec | .nodes, .services | .[]?.host_ids[]), (.instances, .service_instances | .[]?.host_id)]
| map(select(IN($lost[]))) | unique_names | join(",")
