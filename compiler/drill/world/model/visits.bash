# shellcheck shell=bash
# Decides when a careful operator would power a lost host on again.

# Succeeds if it is safe to power this lost host on. A majority of the old servers may run only once something keeps
# them from forming the old cluster again. Until then, only the operator's fencing prevents split brain.
may_return() {
  local host="$1" recovery_host member others=1
  is "host/${host}/power" off && is "host/${host}/state" returning || return 1
  if is "host/${host}/mode" client || is_old_cluster_held; then return 0; fi
  take recovery_host recovery
  count_voters old
  for member in "${VOTERS[@]}"; do
    if [[ "${member}" != "${recovery_host}" ]] && is "host/${member}/power" on && is "host/${member}/cluster" '' old; then
      others=$((others + 1))
    fi
  done
  ((2 * others <= ${#VOTERS[@]}))
}

# Succeeds if returning servers cannot start with their old data. That is so after phase 4, if it has forced a new Swarm
# cluster or, on systemd, if the start guard is installed.
is_old_cluster_held() {
  local cluster
  take cluster current old
  has_leader "${cluster}" && ! is "recovered/${cluster}" '' || return 1
  if is orchestrator swarm; then is swarm-id swarm-1; else is start-guard installed; fi
}

# Powers a host on for the operator. If that could let the old cluster form again, first powers off the other servers
# that have returned with their old data.
visit() {
  local host="$1" other
  if is "host/${host}/power" on; then return 0; fi
  if is "host/${host}/state" returning && ! may_return "${host}"; then
    for other in "${HOSTS[@]}"; do
      if is "host/${other}/state" returning && is "host/${other}/cluster" old; then switched_off "${other}"; fi
    done
  fi
  switched_on "${host}"
  tick 20
}
