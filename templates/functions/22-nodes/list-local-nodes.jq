# Reads the lines of describe_local_instance, and prints an array like that of jq_list_nodes. Each node also has
# `seen_on`, because its instances on other hosts are not known. Its state is `unknown` if its Patroni has not answered.
include "natural-order";

[inputs | capture("^(?<node>[^ ]*) (?<answer>.*)") | .node as $node | [.answer | fromjson? | objects][0]
  | (if . == null then "unknown" elif .state != "running" then "down"
    elif .role | IN("primary", "master") then "writable" else "read-only" end) as $state
  | {$node, $state, primary: (if $state == "writable" then $host else null end),
    replicas: [select($state == "read-only") | $host], awaited_hosts: [], is_dropped: false, seen_on: $host,
    waits_for: {"read-only": "etcd", down: "etcd, or its Patroni to be started"}[$state]}]
| sort_by(.node | natural_key)
