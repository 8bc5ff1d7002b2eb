# Decides whether to retry a Docker command after a timeout, when the command may have taken effect anyway. Most
# commands are safe to repeat. The exceptions are:
# - service update --force, which would restart the service again
# - service update --constraint-add, which would add a duplicate
# - service update --mount-add, after which a lost server's service would never start when the server returns
# - swarm leave, node update --label-rm, service create and service rm, which fail the second time

# Prints a service's current spec if the arguments are a "docker service update" that must not run twice. Otherwise
# prints nothing. If the update times out, the caller compares the specs to learn whether it has taken effect.
get_spec_before_update() {
  local unrepeatable='^service update (.* )?--(force|constraint-add|mount-add) '
  if [[ "$*" =~ ${unrepeatable} ]]; then
    docker_retry service inspect "${*: -1}" | jq -c '.[0].Spec'
  fi
}

# Checks a Docker command that has reported a failure. Prints `done` if it has taken effect anyway, or `repeatable` if
# it may be run again.
probe_docker_command_effect() {
  local spec_before="$1" command_line="${*:2}" target="${*: -1}"
  local is_done='false' name
  if [[ -n "${spec_before}" ]]; then
    is_done=$(docker_once service inspect "${target}" | jq --argjson old "${spec_before}" '.[0].Spec | objects != $old') || return
  elif [[ "${command_line}" == 'swarm leave '* ]]; then
    is_done=$(docker_once info --format '{{json .}}' | jq '.Swarm.LocalNodeState | strings == "inactive"') || return
  elif [[ "${command_line}" =~ ^node\ update\ --label-rm\ ([^ ]+) ]]; then
    name="${BASH_REMATCH[1]}"
    is_done=$(docker_once node inspect "${target}" | jq --arg name "${name}" '.[0].Spec | objects | .Labels[$name] == null') || return
  elif [[ "${command_line}" =~ ^service\ create\ .*--name\ ([^ ]+) ]]; then
    is_done=$(probe_service_existence "${BASH_REMATCH[1]}" true false) || return
  elif [[ "${command_line}" == 'service rm '* ]]; then
    is_done=$(probe_service_existence "${target}" false true) || return
  fi
  case "${is_done}" in
    true) echo 'done' ;;
    false) echo repeatable ;;
    *) return 1 ;;
  esac
} 2>/dev/null

# Checks whether a Swarm service exists, and prints the word `if_present` or `if_absent`. Fails if Docker cannot tell.
probe_service_existence() {
  local service="$1" if_present="$2" if_absent="$3"
  local error
  if error=$(docker_once service inspect "${service}" 2>&1 >/dev/null); then
    echo "${if_present}"
  elif [[ "${error,,}" == *'no such service'* ]]; then
    echo "${if_absent}"
  else
    return 1
  fi
}
