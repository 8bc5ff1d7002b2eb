# The repair script leaves its verdict on a database in etcd, so that verification need not read any row.

# Prints the latest verdict, or {}. See jq_build_verdict.
get_verdict() {
  local database="$1"
  retry_once get_record "plan-recovery/verdicts/${database}" | jq -sc 'add // {}' || die_etcd_unreadable
}

save_verdict() {
  local database="$1" verdict="$2"
  # Change: etcdctl put plan-recovery/verdicts/${database}
  run etcdctl_timed put "plan-recovery/verdicts/${database}" <<<"${verdict}"
}

# Prints {verdict, losses, notes, nodes} for these primaries, given as {NODE: INSTANCE}, or fails. Each of the nodes has
# its `node`, its `instance`, and the result of sql_find_irregularities.
observe_rows() (
  local database="$1" database_name="$2" primaries="$3"
  local verdict listing nodes node instance checked age sql
  verdict=$(get_verdict "${database}") && age=$(get_incident_age) || return
  listing=$(jq -r 'input.checked as $checked | to_entries[] | "\(.key) \(.value) \($checked[.key] // "")"' \
    <<<"${primaries} ${verdict}")
  while read -r node instance checked; do
    sql=$(sql_find_irregularities checked="${checked}" incident_age="${age}")
    ask_instance "${database}" "${instance}" "${database_name}" "${sql}" >"${SCRATCH}/irregularities.${instance}" &
  done <<<"${listing}"
  wait
  nodes=$(while read -r node instance _; do
    jq -ce --arg node "${node}" --arg instance "${instance}" 'values | {$node, $instance} + .' \
      "${SCRATCH}/irregularities.${instance}" || exit
  done <<<"${listing}") || return
  build_observation "${database}" "${verdict}" "${nodes}"
)

build_observation() {
  local database="$1" verdict="$2" nodes="$3"
  local losses
  losses=$(get_losses "${database}") || return
  jq -nc '{verdict: input, losses: input, nodes: [inputs]}' <<<"${verdict} ${losses} ${nodes}" \
    | attach_repair_notes "${database}"
}

# Reads an observation, and prints it with the database's current repair notes.
attach_repair_notes() {
  local database="$1"
  local notes=''
  if [[ -e "plan-recovery/repairs/${database}" ]]; then notes=$(sort -u -- "plan-recovery/repairs/${database}"); fi
  jq -c --arg notes "${notes}" '.notes = $notes'
}
