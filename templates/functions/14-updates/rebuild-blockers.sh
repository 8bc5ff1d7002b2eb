# Checks whether a node of a database could be rebuilt by copying another node. The check runs in the rehearsal (a
# restore test before any incident), before a node is dropped, and before a new node is copied.

# Prints {blockers, needs}: the problems that could make the copy of a node fail, and the software versions that a new
# host needs. See SQL_FIND_REBUILD_BLOCKERS. Instances that the update request adds or removes are not queried.
get_node_copy_blockers() {
  local database_file="$1" request_file="$2" survivors="$3"
  local database name instances='' has_scripts offset accepts_any_name answers cause missing_services
  database=$(jq -r .id "${database_file}") || return
  name=$(jq -r .spec.database_name "${database_file}") || return
  if ((survivors > 0)) && can_query_database "${database_file}"; then
    instances=$(jq -nr '[input.spec.nodes[] | select(.source_node | not) | [.name] + (.host_ids[] | [.])] as $kept
      | input.instances[]? | select(IN([.node_name, .host_id]; $kept[])).id' \
      "${request_file}" "${database_file}") || return
  fi
  has_scripts=$(api_query /v1/openapi.json 'any(.. | objects; has("post_init"))' 2>/dev/null) || has_scripts=null
  accepts_any_name=$(get_version_feature_flag accepts-any-database-name) || return
  offset=$(get_control_plane_utc_offset) || return
  missing_services=$(list_missing_service_packages "${request_file}") || return
  answers=$(ask_instances 30 "${database}" "${name}" "${instances}" result "${SQL_FIND_REBUILD_BLOCKERS}") || return
  cause=$(explain_failed_query "${database}" "no instance answers queries from ${HOST}") || return
  {
    jq -c --arg id "${database}" '{$id, spec}' "${request_file}" || return
    echo "${HOST_RECORDS}" "${answers}"
  } | jq_list_rebuild_blockers -nc --argjson survivors "${survivors}" --argjson has_scripts "${has_scripts}" \
    --arg offset "${offset}" --arg cause "${cause}" --argjson accepts_any_name "${accepts_any_name}" \
    --arg missing_services "${missing_services}"
}

# Warns about the first ten problems that could make the copy of a node fail. Reads the result of
# get_node_copy_blockers.
warn_of_node_copy_blockers() {
  local database="$1"
  local text
  jq -r '(.blockers[:10][] | "\(if .is_blocking then "cannot" else "may fail to" end) rebuild a node: \(.text)"),
    (.blockers[10:] | select(. != []) | "has \(length) more blockers")' \
    | while read -r text; do warn "database ${database} ${text}"; done
}

# Exits unless a new node could be copied from the existing nodes that the update request keeps.
require_copyable_database() {
  local database="$1" request_file="$2" fix="$3"
  local directory="${SHARED_SCRATCH}/databases/${database}"
  local survivors result
  survivors=$(jq '.spec.nodes | map(select(.source_node | not)) | length' "${request_file}")
  result=$(get_node_copy_blockers "${directory}/database.json" "${request_file}" "${survivors}")
  if is_true .is_unanswered <<<"${result}"; then # ask once more, in case the nodes were still starting
    result=$(get_node_copy_blockers "${directory}/database.json" "${request_file}" "${survivors}")
  fi
  warn_of_node_copy_blockers "${database}" <<<"${result}"
  if is_true 'any(.blockers[]; .is_blocking)' <<<"${result}"; then
    die 78 "a new node of database ${database} could not be copied" "follow the warnings above, then run this script again. ${fix}"
  fi
}
