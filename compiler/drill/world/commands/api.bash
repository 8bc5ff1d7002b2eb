# shellcheck shell=bash
# Simulates the Control Plane's API, in releases 0.6 and 1.0. The responses were recorded from the real API.

serve_api() {
  local -a parts
  IFS=/ read -ra parts <<<"${ROUTE}"
  take GENERATION generation
  if [[ "${ROUTE}" == /v1/version ]]; then reply_recorded 200 version; fi
  if [[ "${ROUTE}" == /v1/openapi.json ]]; then reply_openapi; fi
  if [[ "${MARK}" == M ]]; then load commands/api-changes; fi
  if is "host/${AT}/cp" uninitialised; then
    if [[ "${METHOD} ${ROUTE}" == 'POST /v1/cluster/join' ]]; then join_cluster; fi
    reply_recorded 409 not-initialised
  fi
  cluster_of "${AT}"
  if is "host/${AT}/cp" noquorum || ! has_leader "${CLUSTER}"; then time_out; fi
  if [[ "${GENERATION}" == 0.6 && "${ROUTE}" =~ ^/v1/(hosts/.*/)?tasks ]]; then reply_recorded 404 no-such-page; fi
  case "${METHOD} ${ROUTE}" in
    'GET /v1/hosts') reply_hosts ;;
    'GET /v1/cluster/join-token') reply_join_token ;;
    'POST /v1/cluster/join') reply_recorded 409 already-initialised ;;
    'GET '*/tasks) reply_jobs "${parts[3]:-}" ;;
    'GET /v1/'*/tasks/*) reply_job "${parts[5]}" ;;
    'GET /v1/databases') reply_databases '{databases: map(del(.spec))}' "${STATE_DIR}"/database/*.json ;;
    'GET /v1/databases/'*)
      [[ -e "${STATE_DIR}/database/${parts[3]}.json" ]] || reply_error 404 not_found 'database not found'
      reply_databases '.[0]' "${STATE_DIR}/database/${parts[3]}.json"
      ;;
    'POST /v1/databases') create_database ;;
    'POST '*/backups) start_job node_backup "${parts[3]}" ;;
    'DELETE /v1/databases/'*) start_job delete "${parts[3]}" ;;
    'POST /v1/databases/'*) update_database "${parts[3]}" ;;
    'DELETE /v1/hosts/'*) remove_host "${parts[3]}" ;;
    *) ;;
  esac
}

# fill_recording NAME [KEY VALUE]... sets JSON to a recorded body, with each @KEY@ replaced.
fill_recording() {
  IFS= read -r JSON <"${WORLD_SUITE}/answers/${GENERATION}/$1.json"
  shift
  while (($# > 0)); do
    JSON="${JSON//"@$1@"/$2}"
    shift 2
  done
}

# reply_recorded STATUS NAME
reply_recorded() {
  fill_recording "$2"
  reply "$1" "${JSON}"
}

# Serves a minimal OpenAPI document. The scripts look for only one field in it, which release 0.9 added.
reply_openapi() {
  if [[ "${GENERATION}" == 0.6 ]]; then reply 200 '{"properties":{}}'; fi
  reply 200 '{"properties":{"pg_hba_conf":{},"post_init":{}}}'
}

# reply_error STATUS NAME MESSAGE
reply_error() {
  reply "$1" "{\"name\":\"$2\",\"message\":\"$3\"}"
}

# Sets TIMESTAMP. On systemd the API uses the host's time zone, which is in the state file utc-offset.
format_time() {
  local epoch="$1" offset
  take offset utc-offset Z
  if [[ "${offset}" =~ ^([+-])(..):(..)$ ]]; then
    epoch=$((epoch + "${BASH_REMATCH[1]}1" * (10#${BASH_REMATCH[2]} * 3600 + 10#${BASH_REMATCH[3]} * 60)))
  fi
  printf -v TIMESTAMP '%(%FT%T)T%s' "${epoch}" "${offset}"
}

# Succeeds if the host sends its status to the cluster that is answering this API request.
is_reporting() {
  local host="$1" asked="${CLUSTER}" CLUSTER
  cluster_of "${host}"
  [[ "${CLUSTER}" == "${asked}" ]] && is "host/${host}/cp" serving intact && ! is_stalled "${host}"
}

reply_hosts() {
  local host mode address node seen state orchestrator entries=''
  take orchestrator orchestrator
  for host in "${STATE_DIR}"/record/*; do
    host="${host##*/}" seen="${CLOCK}" state=healthy
    take mode "record/${host}"
    take address "host/${host}/addresses"
    take address "host/${host}/entry-address" "${address}"
    node="nd1x${host//-/}"
    if is_reporting "${host}"; then take node "host/${host}/node"; else take seen "host/${host}/seen" 0; fi
    if ((seen < CLOCK - 30)); then state=unreachable; fi
    format_time "${seen}"
    fill_recording "host-${mode}-${orchestrator}" ID "${host}" ADDRESS "${address}" NODE "${node}" STATE "${state}" \
      UPDATED "${TIMESTAMP}"
    entries+="${entries:+,}${JSON}"
  done
  reply 200 "{\"hosts\":[${entries}]}"
}

reply_join_token() {
  local token
  take token token
  if [[ "${GENERATION}" == 0.6 ]]; then reply 200 "{\"token\":\"${token}\",\"server_url\":\"${SCHEME}://${AUTHORITY}\"}"; fi
  reply 200 "{\"token\":\"${token}\",\"server_urls\":[\"${SCHEME}://${AUTHORITY}\"]}"
}

# Sets REPORTING and STOPPED to JSON lists: the hosts that report, and those whose Postgres does not run.
list_database_hosts() {
  local host
  REPORTING='' STOPPED=''
  for host in "${HOSTS[@]}"; do
    if is_reporting "${host}"; then REPORTING+=",\"${host}\""; fi
    runs_postgres "${host}" || STOPPED+=",\"${host}\""
  done
  REPORTING="[${REPORTING#,}]" STOPPED="[${STOPPED#,}]"
}

# reply_databases JQ_FILTER FILE...
reply_databases() {
  local filter="$1" body
  if (($# == 1)) && [[ "${GENERATION}" == 0.6 ]]; then reply 200 '{}'; fi
  list_database_hosts
  format_time "${CLOCK}"
  body=$(jq -cs -L "${WORLD_HOME}/model" \
    "include \"database\"; map(with_status(${REPORTING}; ${STOPPED}; \"${TIMESTAMP}\")) | ${filter}" /dev/null "${@:2}")
  reply 200 "${body}"
}

describe_job() {
  local job="$1" field type scope entity status created
  for field in type scope entity status created; do take "${field}" "job/${job}/${field}"; done
  format_time "${created}"
  fill_recording "job-${scope}" ENTITY "${entity}" TASK "${job}" TYPE "${type}" STATUS "${status}" CREATED "${TIMESTAMP}"
}

reply_job() {
  [[ -d "${STATE_DIR}/job/$1" ]] || reply_recorded 404 no-such-task
  describe_job "$1"
  reply 200 "${JSON}"
}

# Lists the jobs of one host or database, or all of them, newest first.
reply_jobs() {
  local entity="$1" job entries=''
  for job in "${STATE_DIR}"/job/*; do
    if [[ -n "${entity}" ]] && ! is "job/${job##*/}/entity" "${entity}"; then continue; fi
    describe_job "${job##*/}"
    entries="${JSON}${entries:+,}${entries}"
  done
  reply 200 "{\"tasks\":[${entries}]}"
}
