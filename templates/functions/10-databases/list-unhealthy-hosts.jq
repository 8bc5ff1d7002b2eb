# Reads an update request, its database and the host entries. Prints the hosts that the update needs and that are not
# healthy, apart from the $removed ones.
include "natural-order";

input as $request | input as $database | input as $hosts
| [($request.spec | .nodes, .services | .[]?.host_ids[]),
  ($database | .instances, .service_instances | .[]?.host_id)]
| . - $removed / "," - [$hosts[] | select(.status.state == "healthy").id]
| unique_names | join(",")
