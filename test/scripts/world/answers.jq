# Picks response bodies from recordings of the real API, one per line: NAME BODY. api.bash fills in the @KEYS@.
($story[0]) as $story | ($more[0]) as $more
| def recorded($note; $path): [$story[] | select((.note | startswith($note)) and .path == $path)][0]
    | (.body // {message: .body_text});
def host($mode): [$story[] | select(.path == "/v1/hosts" and .status == 200)][0].body.hosts[0]
  | .id = "@ID@" | .cohort.member_id = "@NODE@"
  | .status.state = "@STATE@" | .status.updated_at = "@UPDATED@"
  | if has("hostname") then .hostname = "@ID@" | .ipv4_address = "@ADDRESS@" else . end
  | if has("peer_addresses") then .peer_addresses = ["@ADDRESS@"]
      | .client_addresses = ["@ADDRESS@"] else . end
  | if has("etcd_mode") then .etcd_mode = $mode else . end;
def on_systemd: .orchestrator = "systemd" | del(.cohort, .status.components.docker);
def job($scope): [$story[], $more[] | .body | objects | .task | objects
    | select(.scope == $scope)][0]
  | .entity_id = "@ENTITY@" | .[$scope + "_id"] = "@ENTITY@" | .task_id = "@TASK@"
  | .created_at = "@CREATED@" | .type = "@TYPE@" | .status = "@STATUS@" | del(.parent_id);
{
  version: recorded("initialized"; "/v1/version"),
  "not-initialised": recorded("uninitialized"; "/v1/hosts"),
  "already-initialised": recorded("join again on a member"; "/v1/cluster/join"),
  "join-without-body": recorded("uninitialized: join without body"; "/v1/cluster/join"),
  "join-other-generation": recorded("join with the other"; "/v1/cluster/join"),
  "join-wrong-token": recorded("join with a wrong token"; "/v1/cluster/join"),
  "no-such-page": recorded("initialized"; "/v1/tasks/018f0000-0000-7000-8000-000000000000"),
  "no-such-task": recorded("initialized"; "/v1/hosts/host-2/tasks/018f0000-0000-7000-8000-000000000000"),
  "remove-unknown": recorded("initialized"; "/v1/hosts/nope?force=true"),
  "remove-itself": recorded("initialized"; "/v1/hosts/host-1?force=true"),
  "remove-with-instances": [$more[] | select(.method == "DELETE" and .status == 400)][0].body,
  "host-server-swarm": host("server"),
  "host-client-swarm": host("client"),
  "host-server-systemd": (host("server") | on_systemd),
  "host-client-systemd": (host("client") | on_systemd),
  "job-host": job("host"),
  "job-database": job("database")
} | to_entries[] | "\(.key) \(.value)"
