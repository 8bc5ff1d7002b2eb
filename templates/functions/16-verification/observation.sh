# Gathers the facts about a database, without judging them. The API provides the list of instances that should exist,
# but the evidence of their health comes from querying Postgres.

# Collects the facts that verification needs about a database, from the API and from every instance. Prints several JSON
# objects, which jq_assess_database merges. The argument `context` is JSON from inspect_databases, with the etcd keys
# and command-line options that apply to all databases.
gather_database_facts() {
  local database="$1" context="$2"
  local description selection name saved_metadata facts round answers='' bulk notes silent
  if ! description=$(get_database "${database}"); then
    echo "{\"id\": \"${database}\", \"blocker\": \"unreadable\"}"
    return
  fi
  notes=$(get_local_warnings "${database}") || return
  selection=$(jq_select_facts -nrc --arg notes "${notes}" --arg planned_retirements "${PLANNED_RETIREMENTS}" \
    <<<"${description} ${context}") || return
  { read -r name && read -r saved_metadata && read -r facts; } <<<"${selection}"
  # --skip-verification applies only to the final verification, not to the check before a new node is opened to clients.
  if is_listed "${database}" "${OPTIONS['--skip-verification']:-}" && is_true '.run.purpose == "verdict"' <<<"${facts}"; then
    echo "${facts}" '{"blocker": "skipped"}'
    return
  elif ! can_query_database - <<<"${description}"; then
    echo "${facts}" '{"blocker": "elsewhere"}'
    return
  fi

  for round in states probes arrivals; do
    answers+=$(run_verification_query_round "${database}" "${name}" "${round}" "${facts} ${answers}") || return
  done
  saved_metadata=$(base64 -d <<<"${saved_metadata}" | gzip -cdf) || return
  selection=$(jq_merge_answers -nc <<<"${saved_metadata:-null} ${facts} ${answers}") || return
  { read -r facts && read -r bulk; } <<<"${selection}"
  echo "${facts}"
  compare_node_metadata_and_schemas "${database}" "${bulk}" || return
  silent=$(jq -r '.instances[] | select(.state | not).id' <<<"${facts}") || return
  if [[ -n "${silent}" ]]; then diagnose_unresponsive_instances "${database}" "${silent}"; fi
}

# Runs one of verification's three rounds of queries on a database's instances, and prints the results. The argument
# `known` has the facts and results so far, from which jq_list_questions chooses the queries.
run_verification_query_round() {
  local database="$1" database_name="$2" round="$3" known="$4"
  local listing instances subject argument age sql rejections
  local -a questions=()
  listing=$(jq_list_questions -nr --arg round "${round}" <<<"${known}") || return
  while read -r instances subject argument; do
    case "${subject}" in
      state) sql="${SQL_INSTANCE_STATE}" ;;
      readiness) sql="${SQL_INSTANCE_READINESS}" ;;
      spock) sql="${SQL_REPLICATION_METADATA}" ;;
      progress | received) sql="${SQL_PROGRESS}" ;;
      sync_event)
        # Change: psql SELECT spock.sync_event() (a message to the subscribers, without user data, even in a dry run)
        sql="${SQL_SYNC_EVENT}"
        ;;
      segment)
        # Change: psql SELECT pg_switch_wal() (even in a dry run)
        sql="${SQL_CLOSE_WAL_SEGMENT}"
        ;;
      snapshot)
        # When: a replica is still copying a slot
        # Change: psql SELECT pg_log_standby_snapshot() (a record in the WAL, even in a dry run)
        sql="${SQL_LOG_STANDBY_SNAPSHOT}"
        ;;
      open_transactions) sql="${SQL_LIST_OPEN_TRANSACTIONS}" ;;
      contains:*) sql=$(sql_has_commits commits="${argument}") || return ;;
      archived) sql=$(sql_is_archived segment="${argument}") || return ;;
      irregularities)
        age=$(get_incident_age) || return # recomputed, because Postgres subtracts it from its current time
        sql=$(sql_find_irregularities incident_age="${age}" checked="${argument}") || return
        ;;
      schema) sql="${SQL_DESCRIBE_SCHEMA}" ;;
      *) continue ;;
    esac
    questions+=("${instances}" "${subject}" "${sql}")
  done <<<"${listing}"
  ask_instances 60 "${database}" "${database_name}" "${questions[@]}" || return
  rejections=$(list_rejections "${database}") || return
  if [[ -n "${rejections}" ]]; then jq -Rc '{(split(" ")[0]): {rejection: .}}' <<<"${rejections}"; fi
}

# Prints how the nodes differ in their replication metadata and their schemas. The complete data is left out, because it
# can take megabytes. Schema differences get an ID, with which the operator can accept them (--approve ID).
compare_node_metadata_and_schemas() {
  local database="$1" bulk="$2"
  local drift differences id
  drift=$(jq_find_metadata_drift -c <<<"${bulk}") && differences=$(jq_compare_schemas -c <<<"${bulk}") || return
  echo "{\"drift\": ${drift}}"
  if [[ -z "${differences}" ]]; then return 0; fi
  id=$(get_approval_id "${database}" "${differences}") || return
  jq -sc --arg id "${id}" '{schema_differences: ., schema_id: $id}' <<<"${differences}"
}

# Prints the possible reasons why these instances have not answered: an operator has stopped them, their data directory
# is missing, or their names do not resolve.
diagnose_unresponsive_instances() {
  local database="$1" instances="$2"
  local stopped lost unresolved
  stopped=$(list_stopped_instances "${database}") && lost=$(list_instances_without_data "${database}") || return
  unresolved=$(list_unresolved_instances "${database}" "${instances}") || return
  jq -nc --arg stopped "${stopped}" --arg without_data "${lost}" --arg unresolved "${unresolved}" \
    '{$stopped, $without_data, $unresolved} | map_values(. / "\n")'
}
