# Only the repair script reads or writes application rows. Other scripts start it through these functions, when they
# remove a host, add a node or verify the databases.

# Exits unless the options for row repair name only databases that exist.
# Otherwise a misspelled database name would silently leave that database's rows unrepaired.
require_valid_repair_options() {
  local flag choices choice
  for flag in --source-of-truth --compare --rebuild --open-node; do
    choices="${OPTIONS["${flag}"]:-}"
    for choice in ${choices//,/ }; do require_known_database "${choice%=*}" "${flag}"; done
  done
}

# Prints the nodes that an option names for one database, separated by commas. The option has the form DB=NODE,DB=NODE.
get_nodes_in_option() {
  local flag="$1" database="$2"
  if [[ -z "${OPTIONS["${flag}"]:-}" ]]; then return 0; fi
  jq -Rr --arg database "${database}" '[. / "," | .[] / "=" | select(.[0] == $database)[1]] | unique | join(",")' \
    <<<"${OPTIONS["${flag}"]}"
}

# Prints the node that --source-of-truth names for a database, or nothing. Exits if that node is missing from `nodes`,
# the list of surviving nodes. Without this check, the comparison would treat a mistyped name as a node with no rows.
get_source_of_truth() {
  local database="$1" nodes="$2"
  local source choices
  source=$(get_nodes_in_option --source-of-truth "${database}")
  # shellcheck disable=SC2016  # a jq variable
  if [[ -n "${source}" ]] && ! is_true --arg source "${source}" 'index($source)' <<<"${nodes}"; then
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

# Succeeds unless --skip-rows was given.
may_read_rows() { [[ -z "${OPTIONS['--skip-rows']:-}" ]]; }

# Runs the repair script for a database with this script's options, and returns its exit status.
# Changes for its caller: what repair.sh declares.
run_repair_script() {
  local database="$1" arguments=("${@:2}")
  local script="${SELF%/*/*}/databases/repair.sh"
  local given
  local -a options=()
  given=$(list_given_options --address --moved --incident --verbose --wait-factor --approve --source-of-truth \
    --compare --compare-for --no-repair --rebuild --ask) || abort
  if [[ -n "${given}" ]]; then mapfile -t options <<<"${given}"; fi
  run_child_script "repair.${database}" "${script}" --host "${HOST}" --recovery-host "${RECOVERY_HOST}" \
    --database "${database}" "${arguments[@]}" "${options[@]}" </dev/null >&3
}
