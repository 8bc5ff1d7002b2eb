# Reads a database from the API, and prints it as it will be once $hosts and the node named $rebuilt are removed.
include "remove-hosts";

($hosts / ",") as $hosts | remove_hosts($hosts; $rebuilt)
| del(.instances[]? | select(IN(.host_id; $hosts[]) or .node_name == $rebuilt))
