# Adds to the final table whether the nodes of a database have diverged, in their schemas or in their rows. Only a database
# that replicates as it should can be judged.

list_comparable_databases() { jq -r 'select(.replicating and .problems + .unknowns == []).id'; }

# Calls compare_schemas or observe_rows for the primaries that were found last.
ask_primaries() {
  local reader="$1" database="$2"
  local name primaries
  name=$(jq -r .spec.database_name "${SCRATCH}/sampled-${database}.json")
  primaries=$(jq -c .replicating "${SCRATCH}/row-${database}")
  "${reader}" "${database}" "${name}" "${primaries}"
}

# Asks the primaries for all that judge_schemas and judge_rows need.
observe_divergence() (
  local rows="$1"
  local databases
  databases=$(list_comparable_databases <<<"${rows}")
  ask_databases "${databases}" schema describe_schema_differences &
  ask_databases "${databases}" observation ask_primaries observe_rows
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
  local differences id accepted=''
  info "Database ${database} replicates. Comparing the schemas of its nodes"
  differences=$(ask_primaries compare_schemas "${database}") || return
  if [[ -n "${differences}" ]]; then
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
