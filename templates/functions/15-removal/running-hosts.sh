# Protects the database instances of a host that was declared lost, but is running again.
#
# Problem: the recovery keeps the Control Plane of a lost host stopped, so the API lists that host as down even after it
# has booted with its disk. Its Postgres may then be running, with commits that no other node has.
# Rule: if the host's old machine is seen running, the operator must confirm that its instances are to be dropped
# anyway. That is done at the prompt or with --remove-running.
# Reason: --replace declares that the disk is lost, but a running old machine proves that the disk still exists. A mere
# answer at the host's address is no such proof, because the replacement machine may already have that address.

# Exits unless the old machine of each host that is to lose database instances appears to be off. Skips this check at a
# terminal, where the operator decides instead: report_lost_hosts_still_up adds a warning to the confirmation prompt.
require_old_machines_off() {
  local hosts="$1"
  local signs host sign
  if can_prompt_operator; then return 0; fi
  signs=$(query_each_in_parallel "${hosts//,/ }" describe_unconfirmed_running_host) || return
  if [[ -z "${signs}" ]]; then return 0; fi
  read -r host sign <<<"${signs}"
  die 78 "${host} is NOT OFF: ${sign}, so it may still have its database instances" \
    "if it has its disk, run bash recover.sh there instead of removing it. Only if you want to drop its instances anyway, add --remove-running ${host}"
}

# Prints HOST EVIDENCE if a host has database instances and its old machine is running. Skips the two kinds of host that
# are expected to be running:
#   - a host that --remove-running names
#   - a server that returns after a loss of quorum, if the inventory says to remove and rejoin it (`rejoin: guide`)
describe_unconfirmed_running_host() {
  local host="$1"
  local instances sign
  if is_listed "${host}" "${OPTIONS['--remove-running']:-}"; then return 0; fi
  if [[ -z "${OPTIONS['--quorum-intact']:-}" ]] && is_listed "${host}" "${REJOINING_HOSTS}"; then return 0; fi
  instances=$(list_instances_on_host "${host}") || return
  if [[ -z "${instances}" ]]; then return 0; fi
  sign=$(describe_running_old_machine "${host}") || return
  if [[ -n "${sign}" ]]; then echo "${host} ${sign}"; fi
}

# Prints DATABASE INSTANCE for each instance that the API lists on a host.
list_instances_on_host() {
  local host="$1"
  local database
  for database in "${DATABASES[@]}"; do
    jq -r --arg host "${host}" '"\(.id) \(.instances[]? | select(.host_id == $host).id)"' \
      "${SHARED_SCRATCH}/databases/${database}/database.json" || return
  done
}

# Warns about each host that is to be removed although a machine answers at its address.
report_lost_hosts_still_up() {
  local hosts="$1"
  local signs host kind sign state
  signs=$(query_each_in_parallel "${hosts//,/ }" describe_lost_host_if_up) || return
  while read -r host kind sign; do
    if [[ -z "${sign}" ]]; then continue; fi
    if [[ "${kind}" == 'old-machine' ]]; then state='is NOT OFF'; else state='may be running'; fi
    warn "${host} ${state}: ${sign}. If it has its disk, run bash recover.sh there instead of removing it"
    announce_planned_effect "${host}" "not-off:${kind}" "${state}: ${sign}"
  done <<<"${signs}"
}

# If a host that was declared lost is still registered, prints its name and any output of find_evidence_host_is_up.
describe_lost_host_if_up() {
  local host="$1"
  if is_registered "${host}"; then printf '%s ' "${host}" && find_evidence_host_is_up "${host}"; fi
}

# Checks whether a lost host is up. Prints `old-machine EVIDENCE` if its original machine is running, or `some-machine
# EVIDENCE` if the machine at its address could also be the replacement. Prints nothing if no machine answers.
find_evidence_host_is_up() {
  local host="$1"
  local sign address url
  sign=$(describe_running_old_machine "${host}") || return
  if [[ -n "${sign}" ]]; then echo "old-machine ${sign}" && return; fi
  for address in ${ADDRESSES_OF["${host}"]:-} ${FORMER_ADDRESS_OF["${host}"]:-}; do
    url=$(get_url_with_address "${API_URL_OF["${host}"]}" "${address}") || return
    if is_machine_answering "${url}"; then
      echo "some-machine a machine answers at ${address}, either the old one or its replacement"
      return
    fi
  done
}

# Checks again that the hosts are down, immediately before an irreversible request. Comparing rows and updating
# databases can take minutes, during which a machine may have booted.
require_hosts_still_down() {
  local hosts="$1"
  require_hosts_down "${hosts}" || return
  if has_operator_confirmed_script; then report_lost_hosts_still_up "${hosts}"; fi
}
