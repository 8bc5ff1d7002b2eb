# Runs pgEdge's documented repair, where its tool ACE is installed or bundled. ACE only gets to insert: an update of its
# would overwrite whatever an application has written since its diff. It also misses deletes, and exits with 0 after an
# error. So repair_rows always follows, checks the result, and does the rest.

# Other programs are called ace too.
has_ace() {
  local version
  version=$(command 'ace' --version 2>/dev/null) || return
  [[ "${version}" =~ ^ace\ version\ v?2\.[1-9] ]]
}

insert_rows_with_ace() {
  local database="$1" nodes="$2" losses="$3"
  local directory="${SCRATCH}/ace" tables origins table source origin
  origins=$(jq -r 'map(.origin) | unique[]' <<<"${losses}")
  if [[ -z "${origins}" ]]; then return 0; fi
  tables=$(compare_rows "${database}" "${nodes}" "${losses}" | jq -r '.for_ace[]? | "\(.table) \(.source)"')
  if [[ -z "${tables}" ]]; then return 0; fi
  if ! configure_ace "${database}" "${nodes}" "${directory}"; then
    warn "going on without ACE, because the addresses and certificates of database ${database} could not be read"
    return 0
  fi
  while read -r table source; do
    for origin in ${origins}; do
      copy_missing_rows "${database}" "${directory}" "${table}" "${origin}" "${source}" </dev/null
    done
  done <<<"${tables}"
}

# The directory is in memory, because it gets the superuser's keys and the rows that differ.
configure_ace() {
  local database="$1" nodes="$2" directory="$3"
  local database_file="${directory}/database.json" name primaries node instance access
  mkdir -p -- "${directory}"
  get_database "${database}" >"${database_file}" || return
  name=$(jq -r .spec.database_name "${database_file}")
  primaries=$(get_profiles "${database}" "${database_file}" \
    | jq -r --argjson nodes "${nodes}" '$nodes[] as $node | "\($node) \(.[$node].instance)"') || return
  jq_build_ace_settings -n >"${directory}/ace.yaml"
  while read -r node instance; do
    access=$(get_instance_access "${database}" "${instance}") || return
    write_certificates "${access}" "${directory}/${node}" || return
    jq_describe_ace_node -r --arg node "${node}" --arg name "${name}" <<<"${access}"
  done <<<"${primaries}" | replace_former_addresses '^host=' >"${directory}/pg_service.conf"
}

copy_missing_rows() {
  local database="$1" directory="$2" table="$3" origin="$4" source="$5"
  local diff_file error status=0
  run rm -f -- "${directory}"/*_diffs-*.json
  run_ace "${database}" "${directory}" table-diff --against-origin "${origin}" survivors "${table}" || status=$?
  if diff_file=$(compgen -G "${directory}/*_diffs-*.json"); then
    info "ACE is copying the rows of ${origin} in ${table} from ${source}, in database ${database}"
    run_ace "${database}" "${directory}" table-repair --diff-file "${diff_file}" --recovery-mode --preserve-origin \
      --insert-only --source-of-truth "${source}" survivors "${table}" \
      || info "ACE has failed, so ${table} is repaired without it"
  elif error=$(grep -m 1 -E 'ERRO|FATA' "${SCRATCH}/output") || ((status != 0)); then
    # Unlike those of a repair, the errors of a diff quote no rows.
    info "ACE could not compare ${table} in database ${database}, so it is repaired without ACE: ${error:-status ${status}}"
  else
    debug "ACE reports no missing rows of ${origin} in ${table}, in database ${database}"
  fi
}
