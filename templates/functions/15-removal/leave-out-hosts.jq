# Reads the API's description of a database, and prints it without $hosts and without the node named $rebuilt.
include "remove-hosts";

($hosts / ",") as $hosts | remove_hosts($hosts; $rebuilt)
| del(.instances[]? | select(IN(.host_id; $hosts[]) or .node_name == $rebuilt))
