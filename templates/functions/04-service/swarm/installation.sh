# How the Control Plane is installed on this host: its version and the files that it reads.

# Translates paths inside a container, read from standard input, to paths on this host, using the container's mounts.
map_container_paths() {
  local mounts="$1"
  jq -Rr --argjson mounts "${mounts}" '. as $path
    | $mounts | map(select(.Destination as $target | "\($path)/" | startswith("\($target)/")))
    | max_by(.Destination | length) | values | .Source + $path[(.Destination | length):]'
}

# Prints the newest container of this host's Control Plane as JSON, or nothing if there is none. Unlike
# get_latest_container, this does not retry if Docker fails.
inspect_own_container() {
  local id
  id=$(docker_once ps --all --latest --quiet --filter "label=com.docker.swarm.service.name=${SERVICE}") || return
  if [[ -n "${id}" ]]; then docker_once inspect "${id}" | jq -c '.[0]'; fi
}

# Prints where the API's TLS files are on this host.
list_tls_files() {
  local container mounts config
  container=$(inspect_own_container) || return
  if [[ -z "${container}" ]]; then return 0; fi
  mounts=$(jq -c '.Mounts // []' <<<"${container}") || return
  config=$(get_config_path "${container}") || return
  {
    jq -r '.Config.Env[]?' <<<"${container}" | extract_tls_paths_from_env || return
    if [[ -n "${config}" ]]; then list_tls_files_in_config "${config}"; fi
  } | map_container_paths "${mounts}"
}

# Prints the version that this host's service runs, or nothing if it has no container.
get_installed_version() {
  local image
  image=$(get_latest_container | jq -r '.Config.Image // empty')
  if [[ "${image%@*}" == *:* ]]; then get_image_tag "${image}"; fi
}

# Prints the tag of an image reference.
get_image_tag() {
  local name="${1%@*}"
  if [[ "${name##*/}" == *:* ]]; then echo "${name##*:}"; else echo latest; fi
}
