# Turns plan.json into the simulation's initial state. Prints the host IDs, and then one line per value: FILE VALUE.
def lines($prefix): to_entries[] | .key as $key | [.value] | flatten[] | values | "\($prefix)\($key) \(.)";

(.recovery + {host: (.recovery.host // .cluster.hosts[0].id)}) as $recovery | .cluster
| (.hosts | map(.id) | join(" ")),
  ({
    recovery: $recovery.host, restart: $recovery.restart, scheme: .api.scheme, orchestrator: (.orchestrator // "swarm"),
    unit: .systemd.unit, "config-file": .systemd.configFile, "stack-file": .stackFile,
    servers: [.hosts[] | select(.mode == "server") | .id],
    "api-files": [.api | .caCert, .clientCert, .clientKey],
    "snapshot-file": $recovery.snapshot.path, "snapshot-sha256": $recovery.snapshot.sha256
  } | lines("")),
  (.hosts | to_entries[] | (.key + 1) as $number | .value | .id as $id
    | (.addresses[] | select(test("^[0-9.]+$|:") | not) | "names/\(.) 192.168.105.\($number)"),
      ({
        mode, addresses, service, data: .dataDirectory, "machine-id": (.machineId // "5f3c1d0e9b8a47d6a2c4e6f801234\(100 + $number)"),
        state: (.state // if $id == $recovery.host then "alive" else "returning" end),
        "api-port": .ports.api, "client-port": .ports.etcdClient, "peer-port": .ports.etcdPeer,
        config: ({orchestrator: "systemd", host_id: $id, etcd_mode: .mode, data_dir: .dataDirectory, http: {port: .ports.api},
          etcd_server: {client_port: .ports.etcdClient, peer_port: .ports.etcdPeer}} | tojson)
      } | lines("host/\($id)/")))
