# Converts the settings of a Swarm to options for "docker swarm init", one word per line. Only cluster-wide
# settings are included, and only if they differ from the default.
def option($name; $default): values | select(. != $default) | $name, .;
def format_nanoseconds: values | "\(. / 1e6 | floor)ms";

(.dataPathPort | option("--data-path-port"; 4789)),
(select(.addressPools[0] and (.addressPools != ["10.0.0.0/8"] or (.subnetSize // 24) != 24))
  | (.addressPools[] | "--default-addr-pool", .), "--default-addr-pool-mask-length", .subnetSize // 24),
(.taskHistoryLimit | option("--task-history-limit"; 5)),
(.heartbeat | format_nanoseconds | option("--dispatcher-heartbeat"; "5000ms")),
(.certificateExpiry | format_nanoseconds | option("--cert-expiry"; "7776000000ms")),
(.snapshotInterval | option("--snapshot-interval"; 10000)),
(.maxSnapshots | option("--max-snapshots"; 0))
