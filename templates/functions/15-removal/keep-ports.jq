# Makes a database update keep the ports that are in use. Reads the API request, and then the database's
# resources. Port 0 in the request means "any free port", so each 0 is replaced with the current port. A
# spec has only one port for all instances of a node or service, so the port on the first host is taken.

# Returns {service_id, host_id, port} for each instance of a service. On systemd, only its unit records the port.
def list_service_ports:
  (to_entries[] | select(.key | endswith(".service_instance_spec")).value[]
    | {host_id, port} + (.service_spec | {service_id})),
  (.["systemd.service_instance"][]? as {$service_id, $host_id, $unit_name}
    | .["systemd.unit"][]? | select(.name == $unit_name).options[]
    | select(.Section == "X-pgEdge" and .Name == "Port") | {$service_id, $host_id, port: (.Value | tonumber)});

input as $request | input as $resources | $request
| .spec.nodes |= map(. as $node
  | first($resources["database.instance"][]?.spec
    | select(($node.port // $request.spec.port) == 0 and .node_name == $node.name and .host_id == $node.host_ids[0])
    | select(.port > 0) | $node + {port}) // $node)
| (.spec.services | arrays) |= map(. as $service
  | first($resources | list_service_ports
    | select($service.port == 0 and .service_id == $service.service_id)
    | select(.host_id == $service.host_ids[0] and .port > 0) | $service + {port}) // $service)
