# Describes, for the confirmation prompt, what is destroyed when the lost hosts are removed. Each lost host has its own
# removal script. The first of those scripts takes all lost hosts out of the databases, so its prompt names them all.

# Tells the operator, for the confirmation prompt, which hosts will be replaced or retired.
announce_lost_hosts() {
  local target="$1" lost_hosts="$2"
  local host hosts=''
  for host in ${lost_hosts//,/ }; do
    if [[ "${host}" != "${target}" ]] && ! is_registered "${host}"; then continue; fi
    if is_listed "${host}" "${OPTIONS[--retire]:-}"; then
      announce_planned_effect "${host}" retired 'is removed for good, and no machine will replace it'
    else
      announce_planned_effect "${host}" replaced 'is removed for good, and a new machine can take its name'
    fi
    if is_registered "${host}"; then hosts+="${hosts:+,}${host}"; fi
  done
  if [[ -z "${hosts}" ]]; then return 0; fi
  add_to_summary removal hosts="${hosts}"
  add_irreversible_effect "removing ${hosts//,/, }"
}

# Tells the operator, for the confirmation prompt, which nodes and databases the removal destroys.
announce_dropped_nodes() {
  local database effects nodes names
  local -a dropped=()
  for database in "${DELETIONS[@]}"; do
    if is_listed "${database}" "${OPTIONS['--restore-database']:-}"; then
      announce_planned_effect "${database}" deleted-for-restore 'has no node left, and is DELETED, so that it can be restored from its backups'
    else
      announce_planned_effect "${database}" deleted 'has no node left, and is DELETED'
    fi
  done
  for database in "${REMOVALS[@]}"; do
    effects=$(assess_host_removal "${database}" '.effects[]')
    announce_planned_effects "${effects}"
    announce_update_side_effects "${database}"
    announce_task_cancellation "${database}"
    nodes=$(assess_host_removal "${database}" '.dropped[]')
    if [[ -n "${nodes}" ]]; then mapfile -t -O "${#dropped[@]}" dropped <<<"${nodes}"; fi
  done
  printf -v names ', %s' "${DELETIONS[@]}"
  if ((${#DELETIONS[@]} > 0)); then add_irreversible_effect "deleting ${names#, }"; fi
  printf -v names ', %s' "${dropped[@]}"
  if ((${#dropped[@]} > 0)); then add_irreversible_effect "dropping ${names#, }"; fi
}

# Prints how the removal of the lost hosts affects a database. The argument `filter` is a jq filter that selects
# `.effects` or `.dropped` from the output of jq_assess_removal.
assess_host_removal() {
  local database="$1" filter="$2"
  local directory="${SHARED_SCRATCH}/databases/${database}"
  jq_assess_removal -nc "${directory}"/{database,removal-plan}.json | jq -r "${filter}"
}
