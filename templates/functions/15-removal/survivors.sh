# Makes the surviving Spock nodes consistent before a lost node is removed.
#
# Problem: Spock does not forward changes between subscribers. If a lost node's last commits have reached only one
# survivor, the other survivors never receive them.
# Rule: the survivors are compared, and missing rows are copied, before the lost node is dropped. If that is not
# possible, the node stays until the operator accepts the difference.
# Reason: dropping the node destroys the evidence that is needed to find those rows.

# Prints {node, progress} for each given Spock node. `progress` says how far the node has replicated from each provider,
# and is null if the node could not be queried.
get_survivor_progress() {
  local database="$1" database_file="$2" nodes=("${@:3}")
  local name node primary progress
  name=$(jq -r .spec.database_name "${database_file}") || return
  for node in "${nodes[@]}"; do
    primary=$(jq -r --arg node "${node}" \
      'first(.instances[]? | select(.node_name == $node and .postgres.role == "primary").id)' "${database_file}") || return
    if [[ -z "${primary}" ]]; then
      progress='null'
    elif poll_replication_progress "${database}" "${primary}" "${name}"; then
      progress=$(<"${SCRATCH}/query-result")
    else
      warn "could not query ${primary}: $(<"${SCRATCH}/query-error")"
      progress='null'
    fi
    jq -nc --arg node "${node}" --arg text "${progress}" '{$node, progress: (try ($text | fromjson) catch null)}' || return
  done
}

# Queries a primary's replication progress, and retries, because a failed query would block the removal of a lost host.
# A query can fail just after a restart, when the API lists the primary but its host name does not resolve yet. Tries
# only once if retrying is pointless: with --accept-divergence, or after another surviving node has timed out.
poll_replication_progress() {
  local database="$1" instance="$2"
  local awaited="${instance} to answer"
  if is_divergence_accepted "${database}" || [[ -e "${SCRATCH}/survivor-timed-out" ]]; then
    poll_until 0 "${awaited}" yes probe_replication_progress "$@"
  elif ! poll_until "${DEADLINE_FRESH}" "${awaited}" yes probe_replication_progress "$@"; then
    : >"${SCRATCH}/survivor-timed-out"
    return 1
  fi
}

# Queries a primary's replication progress into a file. Prints yes if the query has succeeded, or else no.
probe_replication_progress() {
  local database="$1" instance="$2" name="$3"
  query_instance "${database}" "${instance}" "${name}" "${SQL_PROGRESS}" \
    >"${SCRATCH}/query-result" 2>"${SCRATCH}/query-error" && echo yes || echo no
}

# Compares how much each surviving node has received from the lost nodes. Writes the result of jq_compare_progress to
# progress.json. Takes the surviving nodes from removal.json, the API request that will remove the lost hosts.
compare_surviving_nodes() {
  local database="$1"
  local directory="${SHARED_SCRATCH}/databases/${database}"
  local nodes lost_nodes will_repair=true
  local -a surviving_nodes
  get_database "${database}" >"${directory}/status.json"
  nodes=$(jq -r '.spec.nodes[].name' "${directory}/removal.json")
  mapfile -t surviving_nodes <<<"${nodes}"
  lost_nodes=$(read_removal_plan "${database}" '.lost | join(",")')
  if is_divergence_accepted "${database}"; then will_repair=false; fi

  if [[ -z "${lost_nodes}" ]] || ((${#surviving_nodes[@]} == 1)); then
    jq -n --arg node "${surviving_nodes[0]}" '{source_node: $node, findings: [], losses: []}'
  else
    narrate "Comparing what the other nodes of database ${database} have received from ${lost_nodes}"
    get_survivor_progress "${database}" "${directory}/status.json" "${surviving_nodes[@]}" \
      | jq_compare_progress -sc --arg lost "${lost_nodes}" --argjson will_repair "${will_repair}"
  fi >"${directory}/progress.json"
}

# Reports whether the surviving nodes of each database have received different commits from its lost nodes. Exits if the
# nodes cannot be compared or repaired, unless --accept-divergence names that database.
require_comparable_survivors() {
  local databases=("$@")
  local database directory nodes findings finding unknown=''
  for database in "${databases[@]}"; do
    directory="${SHARED_SCRATCH}/databases/${database}"
    nodes=$(read_removal_plan "${database}" .survivors)
    get_source_of_truth "${database}" "${nodes}" >/dev/null # exits if the chosen source is not a survivor
    compare_surviving_nodes "${database}"
    findings=$(jq -r '.findings[]' "${directory}/progress.json")
    if [[ -z "${findings}" ]]; then continue; fi
    while read -r finding; do info "Database ${database}: ${finding}"; done <<<"${findings}"
    if is_true .losses "${directory}/progress.json"; then
      preview_row_repair "${database}"
    elif ! is_divergence_accepted "${database}"; then
      unknown+="${unknown:+,}${database}"
    fi
  done
  if [[ -n "${unknown}" ]]; then
    die 78 "the surviving nodes of ${unknown//,/, } may have different rows, and replication will not repair that" \
      "start the nodes that are down, or correct the errors above, then run this script again. To go on regardless, add --accept-divergence ${unknown}"
  fi
}

is_divergence_accepted() {
  local database="$1"
  is_listed "${database}" "${OPTIONS['--accept-divergence']:-}"
}

# In a dry run, shows which rows differ between the surviving nodes: either the changes that the repair would apply, or
# the differences that --accept-divergence would leave.
# Trusted: without --apply, repair.sh changes no row.
preview_row_repair() {
  local database="$1"
  local hosts status=0
  hosts=$(get_removed_hosts "${database}")
  if is_dry_run && may_read_rows; then run_repair_script "${database}" --also "${hosts}," || status=$?; fi
  if ((status == 78)) && ! is_divergence_accepted "${database}"; then die_nodes_diverged "${database}"; fi
}

# Copies the commits that a surviving node has missed, by running the repair script. The repair must run before the lost
# node is removed. It needs the lost node's entry in Spock to tell which rows came from that node. It also needs the WAL
# that the lost node's slot retains, to tell which rows that node has deleted.
# Changes for its caller: what repair.sh declares.
repair_surviving_nodes() {
  local database="$1"
  local directory="${SHARED_SCRATCH}/databases/${database}"
  local hosts nodes recorded status=0
  recorded=$(get_recorded_missed_commits "${database}") || die_database_unreadable "${database}"
  if [[ "${recorded}" == '[]' ]] && is_true '.losses == []' "${directory}/progress.json"; then return 0; fi
  hosts=$(get_removed_hosts "${database}")
  nodes=$(read_removal_plan "${database}" .survivors)
  require_promotions_finished "${database}" "${nodes}"
  # When: a surviving node has missed commits
  run_repair_script "${database}" --apply --also "${hosts}," || status=$?
  if ((status == 78)); then
    die_nodes_diverged "${database}"
  elif ((status != 0)); then
    die 75 "could not compare the rows of database ${database}, so its lost nodes stay in the database" \
      'see the error above, then run this script again'
  fi
}

# Carries out --accept-divergence: changes no rows, and saves any differences between the surviving nodes in etcd, for
# verification to report. Also deletes etcd's list of the commits that each node has missed. The list would become wrong
# once a surviving node is copied: the copy would lack the same commits, but the list would not say so.
accept_node_divergence() {
  local database="$1"
  local directory="${SHARED_SCRATCH}/databases/${database}"
  local findings
  findings=$(jq -r '.findings[]' "${directory}/progress.json")
  if [[ -n "${findings}" ]]; then save_missing_rows_warning "${database}" "${findings}"; fi
  delete_missed_commit_records "${database}"
}

# Exits because the surviving nodes of a database still have different rows. The repair script has already printed the
# reason.
die_nodes_diverged() {
  local database="$1"
  info "Database ${database} has not been repaired, so its lost nodes stay. To remove them and leave the rows as they are, add --accept-divergence ${database}"
  exit 78
}
