# Databases in the shape in which the Control Plane's API returns them.

# Gives a database one healthy instance for each host in its spec.
def create_instances:
  .id as $database | .spec.nodes as $nodes
  | .instances = [$nodes[] | . as $node | .host_ids[] | {
      id: "\($database)-\($node.name)-\(gsub("-"; ""))", host_id: ., node_name: $node.name, state: "available",
      created_at: "2026-11-01T08:00:10Z", updated_at: "2026-11-01T08:00:19Z",
      postgres: {version: "18.4", patroni_state: "running",
        role: (if . == $node.host_ids[0] then "primary" else "replica" end)},
      spock: {read_only: "off", version: "5.0.10", subscriptions: [select(. == $node.host_ids[0])
        | $nodes[].name | select(. != $node.name)
        | {provider_node: ., name: "sub_\(.)_\($node.name)", status: "replicating"}]}}];

# A database with one node on each of these hosts.
def create_database($hosts):
  {id: "app", created_at: "2026-11-01T08:00:00Z", updated_at: "2026-11-02T08:00:00Z", state: "available",
    spec: {database_name: "app", postgres_version: "18.4", spock_version: "5", port: 5432, memory: "8.6GB",
      nodes: [$hosts | to_entries[] | {name: "n\(.key + 1)", host_ids: [.value]}
        + if .key == 1 then {source_node: "n1"} else {} end],
      database_users: [{username: "admin", db_owner: true}]}};

# The spec as etcd stores it. Unlike the spec that the API returns, it includes the passwords.
def stored_spec:
  {database_name: .spec.database_name, memory: 8589934592, nodes: (.spec.nodes | map(del(.source_node))),
    database_users: [{username: "admin", password: "database-secret"}]};

# Sets each instance's state: unknown if its host does not report, and stopped if the instance has no container.
def with_status($reporting; $stopped; $now):
  .instances[]? |= if .host_id | IN($reporting[]) | not then
      del(.postgres, .spock) | .state |= if . == "available" then "unknown" else . end
    elif .host_id | IN($stopped[]) then
      del(.postgres, .spock) + {state: "stopped", error: "instance stopped: no postgres container found",
        status_updated_at: $now}
    else .status_updated_at = $now end;

# Validates the body of an update request. Returns "ok", "hang" if the update needs a host that is down, or the message
# of an HTTP 400 error.
def judge_update($database; $removed; $reporting):
  [.spec.nodes[]?.host_ids[]] as $wanted
  | if $wanted == [] then "nodes must have 1 element or more"
    elif .tenant_id != $database.tenant_id then "invalid database update: tenant ID cannot be changed"
    elif [.spec.nodes[].source_node | values] - [.spec.nodes[].name] != [] then
      "nodes[1].source_node: source node does not exist"
    elif $wanted - ($reporting - $removed) != [] then "hang"
    elif [$database.instances[]?.host_id] - $removed - $reporting != [] then "hang"
    else "ok" end;

# The Swarm service of an instance, as it was created in the original Swarm.
def service_spec($database):
  {Name: "postgres-\(.host_id)",
    Labels: {"pgedge.component": "postgres", "pgedge.database.id": $database, "pgedge.host.id": .host_id,
      "pgedge.instance.id": .id},
    TaskTemplate: {ContainerSpec: {Image: "pgedge-postgres:18.4", Mounts: []}, Networks: [{Target: "network-1"}],
      Placement: {Constraints: ["node.id==nd1x\(.host_id / "-" | add)"]}}};

# The value of the etcd key /resource_state/ID. $data is the data directory of the host that reads it.
def resource_state($data):
  def per_instance(key; attributes): [.instances[]? | {(key): {attributes: attributes}}] | add // {};
  .id as $id | {state: {resources: {
    "database.instance": per_instance(.id; {connection_info: {PeerHost: .host_id, PeerPort: 5432}}),
    "filesystem.dir": per_instance("\(.id)-data"; {host_id, full_path: "\($data)/instances/db-1"}),
    "common.postgres_certs": per_instance(.id; "database-secret" | @base64
      | {ca_cert: ., superuser_cert: ., superuser_key: .}),
    "swarm.postgres_service_spec": per_instance(.id; {spec: service_spec($id)}),
    "swarm.patroni_config": (per_instance(.id; {}) | .[].error = ""),
    "swarm.network": {($id): {attributes: {name: "\($id)-database", network_id: "network-1", driver: "overlay",
      scope: "swarm", subnet: "10.128.148.192/26", gateway: "10.128.148.193"}}}}}};
