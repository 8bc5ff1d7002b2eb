# Rows are read and written by a script of their own, which the removal, the addition and verification start.

# Requires that the options for row repair name only databases that exist.
# A misspelled database would leave its rows as they are, without a word.
require_valid_repair_options() {
  local flag choices choice
  for flag in --source-of-truth --compare --rebuild; do
    choices="${OPTIONS["${flag}"]:-}"
    for choice in ${choices//,/ }; do require_known_database "${choice%=*}" "${flag}"; done
  done
}

# Prints what an option of the form DB=NODE,... names for a database.
get_named_node() {
  local flag="$1" database="$2"
  if [[ -z "${OPTIONS["${flag}"]:-}" ]]; then return 0; fi
  jq -Rr --arg database "${database}" '[. / "," | .[] / "=" | select(.[0] == $database)[1]] | unique | join(",")' \
    <<<"${OPTIONS["${flag}"]}"
}

# Prints the node that --source-of-truth names for a database, or nothing. Any other name would count as a node that
# has no rows.
get_source_of_truth() {
  local database="$1" nodes="$2"
  local source choices
  source=$(get_named_node --source-of-truth "${database}")
  if [[ -n "${source}" ]] && ! jq -e --arg source "${source}" 'index($source)' <<<"${nodes}" >/dev/null; then
    choices=$(jq -r --arg database "${database}" 'map("\($database)=\(.)") | join(" or ")' <<<"${nodes}")
    die 64 "${source} is not one of the remaining nodes of database ${database}" "use --source-of-truth ${choices}"
  fi
  echo "${source}"
}

# Succeeds if the operator asks for all of a database's rows to be compared.
is_comparison_requested() {
  local database="$1"
  is_listed "${database}" "${OPTIONS[--compare]:-}" || [[ ",${OPTIONS['--source-of-truth']:-}" == *",${database}="* ]]
}

may_read_rows() { [[ -z "${OPTIONS['--skip-rows']:-}" ]]; }

# Runs the repair script for a database, with this script's options and lock, and returns its exit status. It runs in the
# background because bash handles Ctrl-C at once only during `wait`.
run_repair_script() {
  local database="$1" arguments=("${@:2}")
  local script="${SELF%/*}/${REPAIR_SCRIPT}" pid_file="${SCRATCH%%/databases/*}/repair-script.${database}" status=0
  local -a options
  if [[ ! -f "${script}" ]]; then die 78 "${script} is missing" 'copy the reviewed bundle again'; fi
  mapfile -t options < <(list_given_options --address --moved --incident --verbose --approve --source-of-truth \
    --compare --compare-for --no-repair --rebuild --ask)
  PLAN_LOCK_FD="${LOCK_FD}" bash "${script}" --database "${database}" "${arguments[@]}" "${options[@]}" </dev/null >&3 &
  echo "$!" >"${pid_file}"
  wait "$!" || status=$?
  rm -f -- "${pid_file}"
  return "${status}"
}

# An exit hook. Nothing may be written after this script has exited, so it waits for them to stop their work on the server.
stop_repair_scripts() {
  local pid_file pid
  for pid_file in "${SCRATCH}"/repair-script.*; do
    if ! read -r pid <"${pid_file}" || ! kill "${pid}"; then continue; fi
    timeout "${DEADLINE_FRESH}" tail --pid "${pid}" --sleep-interval 0.1 --follow /dev/null
  done
}
