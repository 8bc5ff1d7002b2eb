# shellcheck shell=bash
# The shell of a drill, on one machine. Whatever concerns another machine is a request to ../shell.ts, which then
# starts the next shell.
source /world
PATH+=':/drill/bin' HISTFILE=/drill/history PS1="(drill) root@${WORLD_HOST}:\w# " PROMPT_COMMAND=pass_time
export DOCKER_HOST=unix:///run/docker.sock DOCKER_CONFIG=/nonexistent
cd "${DRILL_DIRECTORY}" || true

drill() {
  printf '%s\n' "${*:-help}" >"${WORLD}/request"
  exit 2>/dev/null
}

ssh() { if (($# == 1)); then drill ssh "${1#*@}"; else command_not_found_handle 'ssh with options or a command'; fi; }

# This shell is root's already.
sudo() {
  while [[ "${1:-}" =~ ^(-[EHins]+|--)$ ]]; do shift; done
  if [[ "${1:-}" == -* ]]; then command_not_found_handle "sudo $1"; else "$@"; fi
}

# The imitations know only the forms that the scripts use, and could answer any other wrongly. So a person gets only
# the forms that the recipes ask for.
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

# Each command takes 15 s, in which applications write.
pass_time() {
  PATH="${WORLD_SUITE}/tools" bash -c 'trap "" INT; source "${WORLD_HOME}/outside.bash"; tick 15; write_to_clusters'
}

command_not_found_handle() {
  echo "$1 is not part of the drill. Try: drill status, or drill help" >&2
  return 127
}
