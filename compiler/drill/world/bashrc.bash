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

ssh() { drill ssh "${@#*@}"; }

sudo() { if [[ "${1:--}" != -* ]]; then "$@"; fi; }

# The imitations answer only the forms that the scripts use, and would mislead with these.
systemctl() { if [[ "${1:-status}" == status ]]; then command_not_found_handle 'systemctl status'; else command systemctl "$@"; fi; }

docker() {
  if [[ "$*" =~ ^(ps|info|(node|service)\ ls)$ ]]; then
    command_not_found_handle "docker $*"
  else
    command docker "$@"
  fi
}

# Each command takes 15 s, in which applications write.
pass_time() {
  PATH="${WORLD_SUITE}/tools" bash -c 'trap "" INT; source "${WORLD_HOME}/outside.bash"; tick 15; write_to_clusters'
}

command_not_found_handle() {
  echo "$1 is not part of the drill. Try: drill status, or drill help" >&2
  return 127
}
