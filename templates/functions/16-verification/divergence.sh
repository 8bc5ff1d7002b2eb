# Adds to the final table whether the nodes of a database have diverged, in their schemas or in their rows. Only a database
# that replicates as it should can be judged.

is_comparable() {
  local row="$1"
  jq -e '.replicating and .problems + .unknowns == []' <<<"${row}" >/dev/null
}

get_sampled_name() {
  local database="$1"
  jq -r .spec.database_name "${SCRATCH}/sampled-${database}.json"
}

# Prints the row with the differences that the operator has not accepted. Their id depends on their text.
add_schema_differences() {
  local database="$1" row="$2"
  local name primaries accepted differences id
  if ! is_comparable "${row}"; then
    echo "${row}"
    return
  fi
  name=$(get_sampled_name "${database}")
  primaries=$(jq -c .replicating <<<"${row}")
  info "Database ${database} replicates. Comparing the schemas of its nodes"
  if ! differences=$(compare_schemas "${database}" "${name}" "${primaries}") \
    || ! accepted=$(read_etcd get --print-value-only "plan-recovery/schemas/${database}"); then
    jq -c '.unknowns += ["the schemas of its nodes could not be read: plan-recovery/log says why"]' <<<"${row}"
    return
  fi
  id=$(sha256sum <<<"${database} ${differences}")
  jq_add_schema_differences -c --rawfile differences <(printf '%s' "${differences}") --arg id "${id:0:8}" \
    --rawfile accepted <(printf '%s' "${accepted}") --arg approved "${OPTIONS[--approve]:-}" <<<"${row}"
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
  local row judged=''
  if [[ -z "${DATABASE_ROWS}" ]]; then return 0; fi
  while read -r row; do
    DATABASE_REPORT="${row}"
    if is_comparable "${row}"; then check_or_repair_rows "${mode}" </dev/null; fi
    judged+="${judged:+$'\n'}${DATABASE_REPORT}"
  done <<<"${DATABASE_ROWS}"
  DATABASE_ROWS="${judged}"
}

# Adds the verdict on its application rows to DATABASE_REPORT, which is one line of the final table.
check_or_repair_rows() {
  local mode="$1"
  local database name primaries observation reasons verdict status='null'
  local -a arguments=()
  database=$(jq -r .id <<<"${DATABASE_REPORT}")
  name=$(get_sampled_name "${database}")
  primaries=$(jq -c .replicating <<<"${DATABASE_REPORT}")
  if ! observation=$(observe_rows "${database}" "${name}" "${primaries}"); then
    DATABASE_REPORT=$(jq -c '.unknowns += ["could not tell whether its nodes have missed anything"]' <<<"${DATABASE_REPORT}")
    return
  fi
  reasons=$(jq_list_reasons -r <<<"${observation}")
  if is_comparison_requested "${database}"; then reasons+="${reasons:+$'\n'}you have asked for a comparison"; fi
  if [[ "${mode}" != 'skip' ]] && { [[ -n "${reasons}" ]] || jq -e '.verdict.findings[0]' <<<"${observation}" >/dev/null; }; then
    if [[ "${mode}" == 'apply' ]]; then arguments=(--apply); fi
    status=0
    # When: a node may have missed something
    run_repair_script "${database}" "${arguments[@]}" || status=$?
    if ((status == 64)); then exit "${status}"; fi
  fi
  verdict=$(get_verdict "${database}") || die_etcd_unreadable
  DATABASE_REPORT=$(jq_add_verdict -nc --arg reasons "${reasons}" --arg mode "${mode}" --argjson status "${status}" \
    --argjson may_compare "$(may_read_rows && echo true || echo false)" <<<"${DATABASE_REPORT} ${verdict}")
}
