# What a backup needs in order to recreate the Control Plane's services in a new Swarm.

# Converts the output of "docker service inspect" to a stack file. It fails for services that use secrets or configs,
# which live in the Swarm and are lost with it. The Control Plane always runs as one replica on the host network.
render_stack_file() {
  jq -r --arg stack "${STACK}" '
    def quote: tojson | split("$") | join("$$");
    def field($indent; $name): values | select(. != [] and . != {}) | "\($indent)\($name): \(quote)";
    def list($indent; $name): select(length > 0) | "\($indent)\($name):", (.[] | "\($indent)  - \(quote)");
    def own_labels: (. // {}) | with_entries(select(.key | startswith("com.docker.stack.") | not));
    def volume: {type: .Type, source: .Source, target: .Target, read_only: .ReadOnly}
      + if .BindOptions.Propagation then {bind: {propagation: .BindOptions.Propagation}} else {} end
      | with_entries(select(.value != null));
    def service: .TaskTemplate.ContainerSpec as $container
      | if ($container.Secrets + $container.Configs | length) > 0 then error("secrets or configs") else . end
      | "  \(.Name | ltrimstr($stack + "_") | quote):",
        (.Labels."com.docker.stack.image" // $container.Image | field("    "; "image")),
        ($container
          | (.Command | field("    "; "entrypoint")), (.Args | field("    "; "command")),
            (.User | field("    "; "user")), (.Dir | field("    "; "working_dir")),
            (.Hostname | field("    "; "hostname")), (.Labels | own_labels | field("    "; "labels")),
            (.CapabilityAdd | field("    "; "cap_add")), (.CapabilityDrop | field("    "; "cap_drop")),
            (.DNSConfig.Nameservers | field("    "; "dns")), (.DNSConfig.Search | field("    "; "dns_search")),
            ([.Hosts[]? | split(" ") | "\(.[1:][]):\(.[0])"] | list("    "; "extra_hosts")),
            (.Env | list("    "; "environment")), ([.Mounts[]? | volume] | list("    "; "volumes"))),
        "    networks: [host]", "    deploy:", "      placement:",
        (.TaskTemplate.Placement.Constraints // error("no placement") | list("        "; "constraints"));
    "version: \"3.8\"", "services:", (.[].Spec | service),
    "networks:", "  host:", "    name: host", "    external: true",
    ([.[].Spec.TaskTemplate.ContainerSpec.Mounts[]? | select(.Type == "volume") | .Source | values | {(.): {name: .}}]
      | add | field(""; "volumes"))'
}

# Prints a stack file for the services that are deployed now. Only a manager can do this.
export_stack_file() {
  local listing
  local -a services
  listing=$(docker_once service ls --quiet --filter "label=com.docker.stack.namespace=${STACK}") || return
  if [[ -z "${listing}" ]]; then return 1; fi
  mapfile -t services <<<"${listing}"
  docker_once service inspect "${services[@]}" | render_stack_file
}

# Reads paths inside a container, and prints where its mounts put them on this host.
map_container_paths() {
  local mounts="$1"
  jq -Rr --argjson mounts "${mounts}" '. as $path
    | $mounts | map(select(.Destination as $target | "\($path)/" | startswith("\($target)/")))
    | max_by(.Destination | length) | values | .Source + $path[(.Destination | length):]'
}

# Prints the files on this host that the Control Plane's container needs in order to start.
list_service_files() {
  local id container mounts config
  id=$(docker_once ps --all --latest --quiet --filter "label=com.docker.swarm.service.name=${SERVICE}") || return
  container=$(docker_once inspect "${id}") || return
  mounts=$(jq -c '.[0].Mounts // []' <<<"${container}")
  config=$(jq -r '.[0].Args // [] | join("\n") | capture("(^|\n)(-c|--config-path)[=\n](?<path>[^\n]+)").path' \
    <<<"${container}" | map_container_paths "${mounts}")
  printf '%s\n' "${config}"
  {
    jq -r '.[0].Config.Env[]?' <<<"${container}" | filter_tls_variables
    if [[ -n "${config}" ]]; then list_configured_files "${config}"; fi
  } | map_container_paths "${mounts}"
}

collect_service_files() {
  local directory="$1"
  local listing
  local -a paths
  if ! listing=$(list_service_files 2>/dev/null); then
    note_missing "the files that ${SERVICE} uses (Docker cannot inspect its container)"
  fi
  mapfile -t paths <<<"${listing}"
  collect_files "${directory}" "${paths[@]}"
  collect_stack_file "${directory}/stack.yaml"
}

# Takes the inventory's stack file, or else exports the running services. A worker can only use a file.
collect_stack_file() {
  local target="$1"
  local exported expected
  expected=$(get_stack_file)
  if [[ -s "${STACK_FILE}" ]]; then
    run cp -L -- "${STACK_FILE}" "${target}"
  elif exported=$(export_stack_file 2>/dev/null); then
    printf '%s\n' "${exported}" >"${target}"
  elif [[ -s "${expected}" ]]; then
    run cp -L -- "${expected}" "${target}"
  elif docker_once info --format '{{json .}}' 2>/dev/null \
    | jq -ne 'input.Swarm | .LocalNodeState == "active" and .ControlAvailable == false' >/dev/null 2>&1; then
    warn "this backup has no stack file, because a Swarm worker cannot export one: copy yours to ${expected}"
  else
    note_missing "${expected} (stack ${STACK} could not be exported instead)"
  fi
}

require_service_in_backup() {
  local directory="$1"
  local expected
  expected=$(get_stack_file)
  if [[ ! -s "${directory}/stack.yaml" ]]; then
    die 78 "${BACKUP_FILE} has no stack file, which a new Swarm would need" \
      "copy yours to ${expected}, run bash before/snapshot-on-${HOST}.sh --apply, then run this script again"
  fi
}

# A worker revives nothing: it would create a new Swarm from the stack file.
require_revivable_swarm() {
  local role
  load_docker_info
  role=$(get_docker_info '.Swarm | "\(.LocalNodeState):\(.ControlAvailable)"')
  if [[ "${role}" == 'active:false' ]]; then return; fi
  require_swarm_manager
  require_no_autolock
}
