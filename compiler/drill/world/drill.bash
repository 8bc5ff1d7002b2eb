# shellcheck shell=bash
# Adds what only a drill needs to the simulated hosts: the bundle, the start guard, and programs for the user's shell.

build_drill() {
  local plan="$1" bundle_directory="$2" socket host
  build_cluster "${plan}"
  put epoch "$((CLOCK - 60))"
  put registry yes
  write_to_clusters
  # The host's disk may have an /opt of its own, with certificates or data, and the mount point must be created in that.
  echo "/drill/bundle ${bundle_directory} bind,X-mount.mkdir" >"${WORLD}/mounts"
  : >"${WORLD}/oversleep"
  socket=$(jq -r '.cluster.dockerSocket // "/run/docker.sock"' "${plan}")
  for host in "${HOSTS[@]}"; do link_socket "${host}" "${socket/#\/var\/run\///run/}"; done
  # The sandbox has only one user, so chown is replaced with a script that does nothing.
  printf '#!/bin/bash\n' >"${WORLD_SUITE}/tools/chown"
  install_shell_commands
}

# Writes the start guard for each server, using the functions that the file `library` defines.
# shellcheck disable=SC2034 # get_start_guard_script reads these variables
install_start_guards() {
  local library="$1" HOST DATA_DIR SERVICE url folder
  local -a SERVERS=()
  local -A PEER_URL_OF=()
  # shellcheck source=/dev/null
  source "${library}"
  take SERVICE unit
  for HOST in "${HOSTS[@]}"; do
    take_url url "${HOST}" peer
    PEER_URL_OF["${HOST}"]="${url}"
    if is "host/${HOST}/mode" server; then SERVERS+=("${HOST}"); fi
  done
  for HOST in "${SERVERS[@]}"; do
    take DATA_DIR "host/${HOST}/data"
    folder="${WORLD}/disk/${HOST}/etc/systemd/system/${SERVICE}.d"
    mkdir -p "${folder}"
    get_start_guard_script >"${folder}/plan-start-guard.sh"
    get_start_guard_drop_in >"${folder}/plan-start-guard.conf"
    reload_units "${HOST}"
  done
  put start-guard installed
}

link_socket() {
  local host="$1" socket="$2" link="${WORLD}/disk/$1$2"
  if [[ "${socket}" == /run/docker.sock ]]; then return 0; fi
  if [[ "${socket}" == /run/* ]]; then link="${WORLD}/run/${host}${socket#/run}"; fi
  mkdir -p "${link%/*}"
  ln -s /run/docker.sock "${link}"
}

# Installs extra commands for the user's shell. The scripts set their own PATH, so they cannot use these.
install_shell_commands() {
  local command path
  mkdir /drill/bin
  for command in clear id less ls more script whoami; do
    if path=$(type -P "${command}"); then cp -L -- "${path}" /drill/bin/; fi
  done
}
