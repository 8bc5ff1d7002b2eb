# shellcheck shell=bash
# Simulates the Control Plane API calls that change something. They reject what the real Control Plane rejects.

join_cluster() {
  local host="${AT}" token mode cluster url_key=server_urls
  take token token
  take mode "host/${host}/mode"
  take cluster current old
  if [[ "${GENERATION}" == 0.6 ]]; then url_key=server_url; fi
  [[ -n "${BODY}" ]] || reply_recorded 400 join-without-body
  [[ "${BODY}" == *"\"${url_key}\":"* ]] || reply_recorded 400 join-other-generation
  [[ "${BODY}" == *"\"${token}\""* ]] || reply_recorded 401 join-wrong-token
  has_leader "${cluster}" || time_out
  is "record/${host}" '' || reply_error 400 invalid_input "a host with ID ${host} already exists in the cluster"
  if [[ "${mode}" == server ]] && ! can_add_member "${cluster}" "${host}"; then
    reply_error 500 server_error \
      "failed to join existing cluster: failed to add this etcd server as learner: etcdserver: ${JOIN_ERROR}"
  fi
  if is "host/${host}/postgres" missing; then violation "${host} joins without Postgres, and will exit as a voter"; fi
  put "users/${cluster}/host-${host}" "joined-secret-of-${host}"
  put "record/${host}" "${mode}"
  put "host/${host}/joined" yes
  give_certificates "${host}"
  give_config "${host}" "${mode}" "joined-secret-of-${host}"
  if [[ "${mode}" == server ]]; then join_as_voter "${cluster}" "${host}"; else put "host/${host}/cp" serving; fi
  reply 204 ''
}

# shellcheck disable=SC2016 # jq variables
update_database() {
  local id="$1" database verdict parameter removed=''
  database=$(<"${STATE_DIR}/database/${id}.json")
  if [[ "${database}" == *'"state":"modifying"'* ]]; then
    reply_error 409 database_not_modifiable 'the target database is not modifiable in its current state'
  fi
  for parameter in ${QUERY//&/ }; do
    if [[ "${parameter}" == remove_host=* && "${GENERATION}" != 0.6 ]]; then removed+=",\"${parameter#*=}\""; fi
  done
  list_database_hosts
  verdict=$(jq -r -L "${WORLD_HOME}/model" \
    "include \"database\"; judge_update(${database}; [${removed#,}]; ${REPORTING})" <<<"${BODY}")
  if [[ "${verdict}" == hang ]]; then time_out; fi
  [[ "${verdict}" == ok ]] || reply_error 400 invalid_input "${verdict}"
  edit_database "${id}" --argjson body "${BODY}" '.state = "modifying" | .spec = ($body.spec | del(.database_users[]?.password))'
  start_job update "${id}"
}

# Handles the request to create a database. The scripts send it only to restore a database from a backup.
create_database() {
  local database
  database=$(jq -c --argjson now "${CLOCK}" 'select(.id == "app" and .spec.nodes[0].restore_config)
    | del(.spec.database_users[]?.password) | . + {state: "creating", created_at: ($now | todate)}' <<<"${BODY}")
  [[ -n "${database}" ]] || unsupported 'a database without restore_config'
  [[ ! -e "${STATE_DIR}/database/app.json" ]] || reply_error 409 database_already_exists 'database already exists'
  put database/app.json "${database}"
  start_job create app
}

start_job() {
  local type="$1" id="$2" database
  take database "database/${id}.json"
  create_job "${type}" database "${id}"
  describe_job "${JOB}"
  reply 200 "{\"task\":${JSON},\"database\":${database}}"
}

remove_host() {
  local host="$1"
  if is "record/${host}" ''; then reply_recorded 404 remove-unknown; fi
  if [[ "${host}" == "${AT}" ]]; then reply_recorded 400 remove-itself; fi
  if grep -qE "\"host_id\": ?\"${host}\"" /dev/null "${STATE_DIR}"/database/*.json; then
    if [[ "${QUERY}" == *force=true* ]]; then violation "a host with instances was removed by force: ${host}"; fi
    reply_recorded 400 remove-with-instances
  fi
  if [[ "${GENERATION}" == 0.6 ]]; then
    event 2 record-gone "${host}"
    reply 200 '{"update_database_tasks":[]}'
  fi
  create_job remove_host host "${host}"
  describe_job "${JOB}"
  reply 200 "{\"task\":${JSON},\"update_database_tasks\":[]}"
}
