# Prints the final table of the databases, and fails if one is broken.

# Prints what host removals have left to do for a database, one item per line.
list_database_follow_ups() {
  local database="$1" voters="$2"
  local database_file="${SCRATCH}/sampled-${database}.json" repair_file="${DATA_DIR}/plan-recovery/repairs/${database}"
  get_removal_record "${database}" "${database_file}" \
    | jq -r --slurpfile database "${database_file}" --arg voters "${voters}" --arg host "${HOST}" '
      ((.hosts | keys) - [$database[0].spec | .nodes, .services | .[]?.host_ids[]]) as $removed
      | ($removed[] | "\(.) was removed: once it has joined again, run if-needed/re-add-\(.)-on-\($host).sh"),
        (select(.voters) | ($voters / "\n" - .voters - $removed)[]
          | "Patroni does not know etcd member \(.): run if-needed/re-add-\(.)-on-\($host).sh")'
  if [[ -e "${repair_file}" ]]; then
    sort -u -- "${repair_file}"
    echo "repair the nodes with pgEdge ACE (table-diff, then table-repair), then delete ${repair_file}"
  fi
}

# Prints the rows of the final table.
build_database_report() {
  local rows row database voters follow_ups unknown advice
  rows=$(sample_databases)
  if [[ -n "${rows}" ]]; then
    voters=$(get_voters)
    while read -r row; do
      database=$(jq -r .id <<<"${row}")
      follow_ups=$(list_database_follow_ups "${database}" "${voters}")
      jq -c --arg follow_ups "${follow_ups}" '.notes += $follow_ups / "\n"' <<<"${row}"
    done <<<"${rows}"
  fi
  has_marker from-backup || return 0
  unknown=$(list_unknown_databases) || die 75 'could not list the deployed databases' 'run this script again'
  for database in ${unknown}; do
    advice=$(describe_created_database "${database}")
    jq -nc --arg id "${database}" --arg advice "${advice}" '{$id, problems: [$advice]}'
  done
}

# Formats the rows on standard input, with one line for each thing that is left to do.
format_database_table() {
  jq -sr '
    [["DATABASE", "STATUS", "PRIMARIES", "REPLICAS", "REPLICATION", "LEFT TO DO"],
      (.[] | (.problems + .notes) as $items
        | [.id, if .problems == [] then "ok" else "BROKEN" end,
          (.primaries, .replicas, .replication | . // "?"), $items[0] // "nothing"],
          ($items[1:][] | ["", "", "", "", "", .]))]
    | (transpose | map(map(length) | max + 2)) as $widths
    | .[] | [range(5) as $i | .[$i] + " " * ($widths[$i] - (.[$i] | length))] + [.[5]] | add'
}

# Prints the final table, and sets DATABASE_ROWS.
report_databases() {
  local table line down database
  DATABASE_ROWS=$(build_database_report)
  if [[ -z "${DATABASE_ROWS}" ]]; then
    info 'The cluster has no databases'
    return 0
  fi
  if has_marker from-backup; then
    down=$(jq -r 'select(.down).id' <<<"${DATABASE_ROWS}")
    for database in ${down}; do print_deletion_commands "${database}"; done
    DATABASE_ROWS=$(jq -c 'if .down then
      .problems |= ["no instance is running: if it was deleted after the backup, use the commands above"] + .
      else . end' <<<"${DATABASE_ROWS}")
  fi
  table=$(format_database_table <<<"${DATABASE_ROWS}")
  while IFS= read -r line; do info "${line}"; done <<<"${table}"
}

# A subscription that gets a new slot looks healthy again, but never receives the rows that were written meanwhile.
note_broken_subscriptions() {
  local notes database note
  notes=$(jq -r '.id as $id | .subscriptions[]? | select(.status == "down")
    | "\($id) \(.subscriber) may be missing rows of \(.provider), because its subscription was down"' \
    <<<"${DATABASE_ROWS}")
  if [[ -z "${notes}" ]]; then return 0; fi
  while read -r database note; do add_repair_note "${database}" "${note}"; done <<<"${notes}"
}

require_healthy_databases() {
  local broken unfinished
  broken=$(jq -sr 'map(select(.problems != []).id) | join(", ")' <<<"${DATABASE_ROWS}")
  if [[ -n "${broken}" ]]; then
    die 75 "the Control Plane has recovered, but these databases are not healthy: ${broken}" \
      'follow the table above, then run this script again'
  fi
  unfinished=$(jq -sr 'map(select(.notes != []).id) | join(", ")' <<<"${DATABASE_ROWS}")
  if [[ -n "${unfinished}" ]]; then warn "the table above lists work that is left for ${unfinished}"; fi
}

verify_databases() {
  report_databases
  note_broken_subscriptions
  require_healthy_databases
}
