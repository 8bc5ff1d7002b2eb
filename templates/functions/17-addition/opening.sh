# A copied node is added in two updates. The first creates it, closed to clients by a rule in its pg_hba_conf and by
# another port. The second, the opening, undoes both and adds what had to wait:
#   services   they cannot start while their node rejects them
#   replicas   see jq_build_first_update and back_up_before_replicas
# A restored node is closed and opened in the same way.

# An older Control Plane would ignore the field. Its version is no guide, because a build from source reports none.
can_close_nodes() { api_query /v1/openapi.json -e 'any(.. | objects; has("pg_hba_conf"))' >/dev/null; }

build_first_update() {
  local database="$1" current_file="$2"
  local directory rule is_closing=true
  directory=$(get_database_directory "${database}")
  rule=$(get_closing_rule)
  if [[ -n "${OPTIONS['--writes-paused']:-}" ]]; then is_closing=false; fi
  jq_build_first_update -nc --arg rule "${rule}" --argjson is_closing "${is_closing}" \
    "${directory}/record.json" "${current_file}" "${directory}/goal.json"
}

# The rule alone does not stop every client: see can_move in closing.jq.
warn_of_kept_ports() {
  local database="$1"
  local directory rule nodes
  directory=$(get_database_directory "${database}")
  rule=$(get_closing_rule)
  nodes=$(jq -r --arg rule "${rule}" '.spec | .port as $inherited
    | [.nodes[] | select(IN(.pg_hba_conf[]?; $rule) and (.port // $inherited // 0) > 0).name] | join(", ")' \
    "${directory}/addition.json")
  if [[ -z "${nodes}" ]]; then return 0; fi
  warn "node ${nodes} of database ${database} keeps its port while it is closed. Stop any application or connection \
pooler on its own host, and take it out of the host lists of libpq clients"
}

has_postponed_parts() {
  local database="$1"
  local directory
  directory=$(get_database_directory "${database}")
  jq -se 'map(.spec | [(.nodes | map(.host_ids)), .services // []]) | .[0] != .[1]' \
    "${directory}"/{addition,goal}.json >/dev/null
}

# Prints the hosts that are up and waiting for the opening, separated by commas.
get_postponed_hosts() {
  local record_file="$1"
  local up
  up=$(list_hosts_up)
  jq -r --arg up "${up}" '.hosts | with_entries(select(.value.is_postponed))
    | keys | map(select(IN($up / "\n" | .[]))) | join(",")' "${record_file}"
}

needs_opening() {
  local database="$1"
  local directory closed postponed
  directory=$(get_database_directory "${database}")
  closed=$(get_closed_nodes "${directory}"/{record,request}.json)
  postponed=$(get_postponed_hosts "${directory}/record.json")
  [[ -n "${closed}${postponed}" ]]
}

is_opening_sent() {
  local database="$1"
  local directory
  directory=$(get_database_directory "${database}")
  jq -e '.update.kind == "opening"' "${directory}/record.json" >/dev/null
}

has_unfinished_addition() {
  local database="$1"
  local directory
  directory=$(get_database_directory "${database}")
  jq -e '.copied[0] or .closed[0] or .first_backups[0]' "${directory}/record.json" >/dev/null \
    || needs_opening "${database}"
}

describe_unfinished_addition() {
  local database="$1"
  local directory closed
  directory=$(get_database_directory "${database}")
  closed=$(get_closed_nodes "${directory}"/{record,request}.json)
  if [[ -n "${closed}" ]]; then
    echo "Verify node ${closed//,/, } of database ${database}, and open it to clients"
  elif jq -e '.first_backups[0]' "${directory}/record.json" >/dev/null; then
    echo "Take the first backups of database ${database}"
  else
    echo "Finish adding hosts to database ${database}"
  fi
}

# --skip-verification is the way past a node that cannot be completed.
complete_nodes() {
  local database="$1" nodes="$2"
  local directory node
  directory=$(get_database_directory "${database}")
  if [[ -z "${nodes}" ]] || is_listed "${database}" "${OPTIONS['--skip-verification']:-}"; then return 0; fi
  if ! can_query_database "${directory}/database.json"; then
    warn "Postgres accepts no query on database ${database} from ${HOST}. Check the replication sets, sequences and \
materialized views of ${nodes//$'\n'/, } yourself"
    return 0
  fi
  for node in ${nodes}; do complete_node "${database}" "${node}"; done
  repair_copies "${database}" "${nodes}"
}

# Writes opening.json.
plan_opening() {
  local database="$1" hosts="$2"
  local directory rule
  directory=$(get_database_directory "${database}")
  rule=$(get_closing_rule)
  build_addition_request "${hosts}" "${directory}/record.json" <"${directory}/request.json" \
    | jq_open_nodes -c --arg rule "${rule}" >"${directory}/opening.json"
  require_valid_update "${database}" "${directory}/opening.json" '' 'run recover.sh --gone'
}

open_database() {
  local database="$1"
  local directory hosts closed
  directory=$(get_database_directory "${database}")
  hosts=$(get_postponed_hosts "${directory}/record.json")
  closed=$(get_closed_nodes "${directory}"/{record,request}.json)
  plan_opening "${database}" "${hosts}"
  # When: the database has backups
  back_up_before_replicas "${database}" "${directory}"/{request,opening}.json
  if [[ -n "${closed}" ]]; then info "Opening node ${closed//,/, } of database ${database} to clients"; fi
  if [[ -n "${hosts}" ]]; then info "Adding the replicas and services of database ${database}"; fi
  # shellcheck disable=SC2016  # jq variables
  edit_removal_record "${database}" --arg closed "${closed}" '.closed = $closed / ","'
  # Change: POST ${RECOVERY_API}/v1/databases/${database} (opens the new nodes, and adds their replicas and services)
  update_database "${database}" opening ''
  extend_own_addresses "${database}"
  report_reset_services "${database}" "${hosts}" "${directory}/opening.json"
  forget_closed_nodes "${database}" "${hosts}"
}

forget_closed_nodes() {
  local database="$1" complete_hosts="$2"
  show_closed_nodes "${database}" ''
  # shellcheck disable=SC2016  # jq variables
  edit_removal_record "${database}" --arg hosts "${complete_hosts}" \
    'del(.closed, (select(.update.kind == "opening") | .update), .hosts[$hosts / "," | .[]])'
}
