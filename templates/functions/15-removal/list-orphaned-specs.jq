# Reads the API's description of a database, and its list of hosts. Prints the etcd key of the spec of each
# instance and service that is on one of $hosts, if that host is not in the list.
input as $database | input as $registered | ($hosts / "," - [$registered[].id]) as $absent
| $database
| (.instances[]? | select(IN(.host_id; $absent[])) | "instance_specs/\($database.id)/\(.id)"),
  (.service_instances[]? | select(IN(.host_id; $absent[]))
    | "service_instance_specs/\($database.id)/\(.service_instance_id)")
