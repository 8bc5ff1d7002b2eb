# shellcheck shell=bash
# When a careful operator powers a lost host on.

# A lost host may come back at any time, but a majority only once something holds it back. Before that, no script
# can prevent split brain: that is what the operator's fencing is for.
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

# After phase 4, a revived Swarm or the start guard keeps returning hosts from starting with their old data.
is_old_cluster_held() {
  local cluster
  take cluster current old
  has_leader "${cluster}" && ! is "recovered/${cluster}" '' || return 1
  if is orchestrator swarm; then is swarm-id swarm-1; else is start-guard installed; fi
}

# The operator goes to a machine. Unless something holds them, returning servers are powered on one at a time.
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
