# shellcheck shell=bash
# Sets up the user's shell on one simulated host of a drill. A command that involves another host, such as ssh, exits
# this shell with a request to ../shell.ts, which carries it out and starts the next shell.
source /world
PATH+=':/drill/bin' HISTFILE=/drill/history PS1="(drill) root@${WORLD_HOST}:\w# " PROMPT_COMMAND=pass_time
export DOCKER_HOST=unix:///run/docker.sock DOCKER_CONFIG=/nonexistent
cd "${DRILL_DIRECTORY}" || true

drill() {
  printf '%s\n' "${*:-help}" >"${WORLD}/request"
  exit 2>/dev/null
}

ssh() { if (($# == 1)); then drill ssh "${1#*@}"; else command_not_found_handle 'ssh with options or a command'; fi; }

# The shell already runs as root, so sudo only has to run the command.
sudo() {
  while [[ "${1:-}" =~ ^(-[EHins]+|--)$ ]]; do shift; done
  if [[ "${1:-}" == -* ]]; then command_not_found_handle "sudo $1"; else "$@"; fi
}

# The fake programs implement only the arguments that the scripts use, and could answer others wrongly. The user may
# therefore run them only with the arguments that the manual asks for.
run_if_simulated() {
  local pattern="$1" words=("${@:2}")
  if [[ "${words[*]:1}" =~ ^(${pattern})$ ]]; then command "${words[@]}"; else command_not_found_handle "${words[*]}"; fi
}

systemctl() { run_if_simulated 'daemon-reload|(start|stop) [^ ]*control-plane[^ ]*' systemctl "$@"; }
docker() { run_if_simulated 'swarm (join-token|leave) .*|service (scale|update) .*' docker "$@"; }
curl() { run_if_simulated '.*/v1/(hosts|databases|cluster|version)' curl "$@"; }
etcdctl() { command_not_found_handle etcdctl; }
psql() { command_not_found_handle psql; }
ip() { command_not_found_handle ip; }

# Advances the simulated clock by 15 s for each command that the user types. Applications write in the meantime.
pass_time() {
  PATH="${WORLD_SUITE}/tools" bash -c 'trap "" INT; source "${WORLD_HOME}/outside.bash"; tick 15; write_to_clusters'
}

command_not_found_handle() {
  echo "$1 is not part of the drill. Try: drill status, or drill help" >&2
  return 127
}
