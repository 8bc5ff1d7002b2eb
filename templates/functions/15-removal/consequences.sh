# Describes what removing the lost hosts destroys, for the confirmation prompt. Each lost host has its own removal
# script, but the first script to run takes all lost hosts out of the databases, so its prompt names every lost host.

announce_lost_hosts() {
  local subject="$1" lost_hosts="$2"
  local host fate hosts=''
  for host in ${lost_hosts//,/ }; do
    if [[ "${host}" != "${subject}" ]] && ! is_registered "${host}"; then continue; fi
    fate='a new machine can take its name'
    if is_listed "${host}" "${OPTIONS[--retire]:-}"; then fate='no machine will replace it'; fi
    announce_planned_effect "${host}" "is given up for good, and ${fate}"
    if is_registered "${host}"; then hosts+="${hosts:+,}${host}"; fi
  done
  if [[ -z "${hosts}" ]]; then return 0; fi
  add_to_summary "Hosts to remove: ${hosts}"
  add_irreversible_effect "giving up ${hosts//,/, }"
}

announce_dropped_nodes() {
  local database consequences nodes names
  local -a dropped=()
  for database in "${DELETIONS[@]}"; do
    if is_listed "${database}" "${OPTIONS['--restore-database']:-}"; then
      announce_planned_effect "${database}" 'has no node left, and is DELETED, so that it can be restored from its backups'
    else
      announce_planned_effect "${database}" 'has no node left, and is DELETED'
    fi
  done
  for database in "${REMOVALS[@]}"; do
    consequences=$(assess_host_removal "${database}" '.consequences[]')
    announce_planned_effects "${consequences}"
    announce_task_cancellation "${database}"
    nodes=$(assess_host_removal "${database}" '.dropped[]')
    if [[ -n "${nodes}" ]]; then mapfile -t -O "${#dropped[@]}" dropped <<<"${nodes}"; fi
  done
  names=$(print_shortened_list "${DELETIONS[@]}")
  if [[ -n "${names}" ]]; then add_irreversible_effect "deleting ${names}"; fi
  names=$(print_shortened_list "${dropped[@]}")
  if [[ -n "${names}" ]]; then add_irreversible_effect "dropping ${names}"; fi
}

# Prints part of the description of what removing the lost hosts does to a database. The jq filter selects
# `.consequences` or `.dropped` from the output of jq_assess_removal.
assess_host_removal() {
  local database="$1" filter="$2"
  local directory="${SHARED_SCRATCH}/databases/${database}"
  jq_assess_removal -nc "${directory}"/{database,removal-plan}.json | jq -r "${filter}"
}

# Warns about each host that is to be removed although its machine still answers. The recovery itself can keep a host's
# Control Plane stopped while the machine is up, so that machine may still have its data.
report_lost_hosts_still_up() {
  local hosts="$1"
  local signs host sign
  signs=$(query_each_in_parallel "${hosts//,/ }" describe_lost_host_if_up) || return
  while read -r host sign; do
    if [[ -z "${sign}" ]]; then continue; fi
    warn "${host} is NOT OFF: ${sign}. If it has its disk, run bash recover.sh there instead of removing it"
    announce_planned_effect "${host}" "is NOT OFF: ${sign}"
  done <<<"${signs}"
}

find_evidence_host_is_up() {
  local host="$1"
  local address url
  if describe_if_node_ready "${host}"; then return; fi
  for address in ${ADDRESSES_OF["${host}"]:-} ${FORMER_ADDRESS_OF["${host}"]:-}; do
    url=$(get_url_with_address "${API_URL_OF["${host}"]}" "${address}") || return
    if is_machine_answering "${url}"; then
      echo "a machine answers at ${address}, either the old one or its replacement"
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

describe_lost_host_if_up() {
  local host="$1"
  if is_registered "${host}"; then printf '%s ' "${host}" && find_evidence_host_is_up "${host}"; fi
}
