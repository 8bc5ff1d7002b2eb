# Reads a request and a removal record. With a name that the Control Plane cannot put into a slot's, all lost nodes have
# to be added at once: see jq_list_obstacles. Prints the hosts that this has to wait for, besides $hosts and the $retired.
include "slot-names";

input.spec as $spec | input | select($spec.database_name | is_valid_in_slot_name | not)
| def has_lost_node($host): any(.nodes[]?; IN(.host_ids[]; $host) and (IN(.name; $spec.nodes[].name) | not));
[.hosts | to_entries[] | .key as $host | select(.value | has_lost_node($host)).key]
| . - $hosts / "," - ($retired / "\n" | map(sub(".*/"; ""))) | join(", ")
