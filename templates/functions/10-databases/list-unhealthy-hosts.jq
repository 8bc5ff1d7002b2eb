# Prints the unhealthy hosts that would block a database update, except the hosts in $removed. Reads the update request,
# the API's description of the database, and the API's list of hosts.
include "natural-order";

input as $request | input as $database | input as $hosts
| [($request.spec | .nodes, .services | .[]?.host_ids[]),
  ($database | .instances, .service_instances | .[]?.host_id)]
| . - $removed / "," - [$hosts[] | select(.status.state == "healthy").id]
| unique_names | join(",")
