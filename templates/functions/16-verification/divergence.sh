# Adds to the final table whether the nodes of a database have diverged, in their schemas or in their rows. Only a database
# that replicates as it should can be judged.

list_comparable_databases() { jq -r 'select(.replicating and .problems + .unknowns == []).id'; }

# These come last in each primary's session, when the others' sync events have been seen to arrive.
add_divergence_questions() {
  local database="$1" evidence="$2"
  local verdict age schema instance checked sql
  verdict=$(get_verdict "${database}") && age=$(get_incident_age) || return
  schema=$(sql_describe_schema)
  jq -nr 'input.checked as $checked | input | to_entries[] | select(.value | .state.is_primary and .spock)
    | "\(.key) \($checked[.value.spock.node] // "")"' <<<"${verdict} ${evidence}" | while read -r instance checked; do
    sql=$(sql_find_irregularities checked="${checked}" incident_age="${age}")
    add_question "${database}" "${instance}" irregularities "${sql}"
    add_question "${database}" "${instance}" schema "${schema}"
  done
}

# Prints each primary's answer on a subject, with its `node` and `instance`. Fails if one has given none.
list_primary_answers() {
  local database="$1" subject="$2"
  get_evidence "${database}" | jq -nc --arg subject "${subject}" 'input as $evidence | input.replicating | to_entries[]
    | {node: .key, instance: .value} + ($evidence[.value][$subject] // error("no answer"))' - "${SCRATCH}/row-${database}"
}

describe_rows() {
  local database="$1"
  local verdict nodes
  verdict=$(get_verdict "${database}") && nodes=$(list_primary_answers "${database}" irregularities) || return
  build_observation "${database}" "${verdict}" "${nodes}"
}

# Prepares all that judge_schemas and judge_rows need.
observe_divergence() (
  local rows="$1"
  local databases
  databases=$(list_comparable_databases <<<"${rows}")
  ask_databases "${databases}" schema describe_schema_differences &
  ask_databases "${databases}" observation describe_rows
  wait
)

# Prints the rows of the table with the verdicts on their schemas.
judge_schemas() {
  local rows="$1"
  local databases database row
  databases=$(list_comparable_databases <<<"${rows}")
  while read -r row; do
    database=$(jq -r .id <<<"${row}")
    if is_listed "${database}" "${databases}"; then
      jq_add_schema_differences -c --slurpfile comparison "${SCRATCH}/schema-${database}" \
        --arg approved "${OPTIONS[--approve]:-}" <<<"${row}"
    else
      echo "${row}"
    fi
  done <<<"${rows}"
}

# Prints {differences, accepted, id}, or fails. The id depends on the text of the differences.
describe_schema_differences() {
  local database="$1"
  local differences name primaries id accepted=''
  info "Database ${database} replicates. Comparing the schemas of its nodes"
  differences=$(list_primary_answers "${database}" schema | jq_compare_schemas -sr) || return
  if [[ -n "${differences}" ]]; then
    name=$(jq -r .spec.database_name "${SCRATCH}/sampled-${database}.json")
    primaries=$(jq -c .replicating "${SCRATCH}/row-${database}")
    differences=$(confirm_schema_differences "${database}" "${name}" "${primaries}") || return
    accepted=$(read_etcd get --print-value-only "plan-recovery/schemas/${database}") || return
  fi
  id=$(sha256sum <<<"${database} ${differences}")
  jq -nc --rawfile differences <(printf '%s' "${differences}") --rawfile accepted <(printf '%s' "${accepted}") \
    --arg id "${id:0:8}" '{$differences, $accepted, $id}'
}

save_approved_schemas() {
  local databases database differences
  databases=$(jq -r 'select(.approved_schema).id' <<<"${DATABASE_ROWS}")
  for database in ${databases}; do
    differences=$(jq -r --arg id "${database}" 'select(.id == $id).approved_schema' <<<"${DATABASE_ROWS}")
    # Change: etcdctl put plan-recovery/schemas/<database>
    run etcdctl_timed put "plan-recovery/schemas/${database}" <<<"${differences}"
  done
}

# Adds the verdict on the rows to DATABASE_ROWS. Where there is something to compare, the mode says whether to `apply` the
# repair script first, to `preview` it, or to `skip` it.
judge_rows() {
  local mode="$1"
  local databases database row judged=''
  if [[ -z "${DATABASE_ROWS}" ]]; then return 0; fi
  databases=$(list_comparable_databases <<<"${DATABASE_ROWS}")
  while read -r row; do
    DATABASE_REPORT="${row}"
    database=$(jq -r .id <<<"${row}")
    if is_listed "${database}" "${databases}"; then check_or_repair_rows "${database}" "${mode}" </dev/null; fi
    judged+="${judged:+$'\n'}${DATABASE_REPORT}"
  done <<<"${DATABASE_ROWS}"
  DATABASE_ROWS="${judged}"
}

# Adds the verdict on its application rows to DATABASE_REPORT, which is one line of the final table.
check_or_repair_rows() {
  local database="$1" mode="$2"
  local observation reasons verdict status='null'
  local -a arguments=()
  observation=$(<"${SCRATCH}/observation-${database}")
  if [[ -z "${observation}" ]]; then
    DATABASE_REPORT=$(jq -c '.unknowns += ["could not tell whether its nodes have missed anything"]' <<<"${DATABASE_REPORT}")
    return
  fi
  reasons=$(attach_repair_notes "${database}" <<<"${observation}" | jq_list_reasons -r) # some may be new
  if is_comparison_requested "${database}"; then reasons+="${reasons:+$'\n'}you have asked for a comparison"; fi
  if [[ "${mode}" != 'skip' ]] && { [[ -n "${reasons}" ]] || jq -e '.verdict.findings[0]' <<<"${observation}" >/dev/null; }; then
    if [[ "${mode}" == 'apply' ]]; then arguments=(--apply); fi
    status=0
    # When: a node may have missed something
    run_repair_script "${database}" "${arguments[@]}" || status=$?
    if ((status == 64)); then exit "${status}"; fi
    verdict=$(get_verdict "${database}") || die_etcd_unreadable
  else
    verdict=$(jq -c .verdict <<<"${observation}")
  fi
  DATABASE_REPORT=$(jq_add_verdict -nc --arg reasons "${reasons}" --arg mode "${mode}" --argjson status "${status}" \
    --argjson may_compare "$(may_read_rows && echo true || echo false)" <<<"${DATABASE_REPORT} ${verdict}")
}
