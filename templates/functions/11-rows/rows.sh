# Runs the comparison. It is one session on a primary, which reads from all nodes, so no row passes through this script.
#
# A loss says which commits a node has missed. Its times are those of the origin's clock, in seconds:
#   {node, origin, after, before}    those of the origin between two times
#   {node, origin, after, reached}   those after a time, up to the furthest that any node has reached
#   {node}                           any, because it is a new copy

# Prints the result of sql_report_differences for these nodes (a JSON array), or null if they could not be compared.
compare_rows() {
  local database="$1" nodes="$2" losses="$3"
  run_comparison "${database}" "${nodes}" "${losses}" ''
}

# Like compare_rows, but first repairs what the losses explain. Those that a promotion has recorded are then forgotten.
repair_rows() {
  local database="$1" nodes="$2" losses="$3"
  local sql result repaired skipped
  sql=$(sql_repair_differences)
  # Irreversible: psql INSERT ... UPDATE ... DELETE ... (the changes that a node has missed; keeps the rows that they replace)
  result=$(run_comparison "${database}" "${nodes}" "${losses}" "${sql}")
  echo "${result}"
  repaired=$(describe_comparison repaired <<<"${result}")
  if [[ -n "${repaired}" ]]; then info "Repaired the rows of database ${database} on ${repaired}"; fi
  skipped=$(describe_comparison skipped <<<"${result}")
  # Rarely: the nodes do not replicate a table alike
  if [[ -n "${skipped}" ]]; then add_repair_note "${database}" "${skipped}"; fi
  if jq -e '.pending == [] and (.is_partial | not)' <<<"${result}" >/dev/null; then forget_losses "${database}"; fi
}

run_comparison() {
  local database="$1" nodes="$2" losses="$3" repair_sql="$4"
  local database_file="${SCRATCH}/compared-${database}.json" response_file="${SCRATCH}/rows-${database}"
  local name instance source sql
  source=$(get_source_of_truth "${database}" "${nodes}")
  if ! get_database "${database}" >"${database_file}" \
    || ! instance=$(get_profiles "${database}" "${database_file}" | jq -er 'first(.[]).instance') \
    || ! losses=$(get_losses "${database}" | jq -c --argjson more "${losses}" '. + $more'); then
    echo null
    return
  fi
  name=$(jq -r .spec.database_name "${database_file}")
  # Change: psql CREATE TEMP TABLE ... (compares the rows of all nodes, even in a dry run)
  sql=$(
    sql_connect_nodes nodes="${nodes}" patience="${DEADLINE_FRESH}"
    sql_describe_tables
    sql_describe_losses losses="${losses}"
    sql_find_differences source="${source}"
    echo "${repair_sql}"
    sql_report_differences
  )
  if query_seconds=86400 query_instance "${database}" "${instance}" "${name}" "${sql}" \
    2>&1 >"${response_file}" </dev/null | report_comparison_progress "${database}"; then
    tail -n 1 -- "${response_file}"
  else
    echo null
  fi
}

# A misspelled database would leave its rows as they are, without a word.
require_valid_source_option() {
  local choices="${OPTIONS['--source-of-truth']:-}"
  local choice
  for choice in ${choices//,/ }; do require_known_database "${choice%=*}" --source-of-truth; done
}

# Prints the node that --source-of-truth names for a database, or nothing. Any other name would count as a node that
# has no rows.
get_source_of_truth() {
  local database="$1" nodes="$2"
  local source choices
  source=$(jq -Rr --arg database "${database}" '[. / "," | .[] / "=" | select(.[0] == $database)[1]] | unique | join(",")' \
    <<<"${OPTIONS['--source-of-truth']:-}")
  if [[ -n "${source}" ]] && ! jq -e --arg source "${source}" 'index($source)' <<<"${nodes}" >/dev/null; then
    choices=$(jq -r --arg database "${database}" 'map("\($database)=\(.)") | join(" or ")' <<<"${nodes}")
    die 64 "${source} is not one of the remaining nodes of database ${database}" "use --source-of-truth ${choices}"
  fi
  echo "${source}"
}

# Only the first line of an error is kept, because its details may quote a row.
report_comparison_progress() {
  local database="$1"
  local level text
  while read -r level text; do
    case "${level}" in
      INFO:) info "Comparing the rows of database ${database}: ${text}" ;;
      ERROR: | FATAL: | psql:) warn "could not compare the rows of database ${database}: ${text}" ;;
      *) ;;
    esac
  done
}

# Reads a result, and prints one of the sentences of jq_describe_comparison, or nothing.
describe_comparison() {
  local part="$1"
  jq_describe_comparison -c | jq -r --arg part "${part}" '.[$part] // empty'
}

# The evidence for a loss does not last, so it waits in etcd until all nodes can be compared.
record_loss() {
  local database="$1" loss="$2"
  local name
  name=$(jq -r '"\(.node)-\(.origin)-\(.after)-\(.before // "")"' <<<"${loss}")
  # Change: etcdctl put plan-recovery/losses/<database>/<loss>
  run etcdctl_timed put "plan-recovery/losses/${database}/${name}" <<<"${loss}"
}

get_losses() {
  local database="$1"
  get_keys_below "plan-recovery/losses/${database}/" | jq -c '[.[]]'
}

forget_losses() {
  local database="$1"
  local losses
  losses=$(get_losses "${database}")
  if [[ "${losses}" == '[]' ]]; then return 0; fi
  # When: a replica has been promoted
  # Change: etcdctl del --prefix plan-recovery/losses/<database>/
  run etcdctl_timed del --prefix "plan-recovery/losses/${database}/"
}

# For what no comparison can show. Verification repeats the note until the operator deletes its file.
add_repair_note() {
  local database="$1" note="$2"
  run mkdir -p -- plan-recovery/repairs
  run tee -a -- "plan-recovery/repairs/${database}" <<<"${note}"
}
