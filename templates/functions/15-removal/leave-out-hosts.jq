# Reads a database, and prints it as it will be without $hosts and the node $rebuilt.
include "remove-hosts";

($hosts / ",") as $hosts | remove_hosts($hosts; $rebuilt)
| del(.instances[]? | select(IN(.host_id; $hosts[]) or .node_name == $rebuilt))
