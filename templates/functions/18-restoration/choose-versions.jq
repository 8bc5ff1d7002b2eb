# Chooses the Postgres version with which to restore a database. A host accepts only the exact versions that
# it lists, and a new machine may list only later minor versions. So this takes the lowest version that all
# of the database's hosts list, from the original version up, within the same major version.
# Reads the stored restore request and the API's list of hosts. Prints the request with the chosen version,
# or {problem} if there is no such version.
# The API cannot be asked for a database without Spock. If the request names no Spock version, the Control Plane takes
# the default version of the host of the restored node, $node. So the request is given that version here, if there is one.

# Splits a version such as "17.6" into its numbers.
def parts: split(".") | map(tonumber? // 0);

# Whether a Postgres version accepts only the output plugins that are listed in output_plugin_libraries. Spock's
# plugin must then be added to that setting.
def restricts_plugins:
  parts as [$major, $minor] | $minor >= ({"16": 15, "17": 11, "18": 6}["\($major)"] // infinite);

# Adds Spock to the allowed output plugins, if the newly chosen Postgres version requires that.
def allow_spock($old):
  if .spock_version and (.postgres_version // "0.0" | restricts_plugins)
    and .postgres_version != $old.postgres_version then
    .postgresql_conf.output_plugin_libraries //= "pgoutput, test_decoding, spock_output"
  else . end;

input.request as $original | input as $records
| [$original.spec.nodes[] | select(.name == $node).host_ids[] as $id
  | $records[] | select(.id == $id and .status.state == "healthy")][0].default_pgedge_version as $default
| ($original | .spec |= ($default | {spock_version} | map_values(values)) + .) as $request
| [$records[] | select(IN(.id; $request.spec.nodes[].host_ids[]) and .supported_pgedge_versions[0])
  | {id, versions: [.supported_pgedge_versions[]
    | select(.spock_version == $request.spec.spock_version).postgres_version]}] as $hosts
| def nearest: parts as $old
    | [$hosts[0].versions[] | select(. as $version | all($hosts[]; IN(.versions[]; $version)))
      | select(parts | .[0] == $old[0] and . >= $old)] | min_by(parts);

[$request.spec | ., .nodes[] | .postgres_version | strings | select($hosts != [] and nearest == null)] as $missing
| if $hosts == [] then $request
  elif $missing == [] then $request | (.spec | ., .nodes[] | .postgres_version | strings) |= nearest
    | .spec |= allow_spock($request.spec)
  else {problem: ("it needs Postgres \($missing[0]) or a later minor version, "
    + ($request.spec.spock_version | if . then "with Spock \(.)" else "without Spock" end) + ", but "
    + ($hosts | map("\(.id) has \(.versions | if . == [] then "none" else join(", ") end)") | join("; ")))} end
