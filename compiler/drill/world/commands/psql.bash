# shellcheck shell=bash
# psql answers the scripts' queries, which it tells apart by a word in each. docker exec runs it too.
#
# These states of a host damage its instance:
#   mute-postgres   yes: it does not answer
#   unresolved      yes: its name does not resolve
#   no-slots        yes: its replication slots are gone
# With has-applied yes, its instance has recently applied a commit of each other node.

is_mutation() { false; }

respond() {
  local file host
  [[ "$*" =~ host=([^ ]+) ]] || unsupported "$*"
  TARGET="${BASH_REMATCH[1]}" INSTANCE='' LSN=50331648
  load cluster model/postgres
  take EPOCH epoch 0 # the time of a commit is its number, in seconds after this
  if [[ -e "${STATE_DIR}/replicated" ]]; then
    list_replicated
    for file in "${REPLICATED[@]}"; do
      read -r host _ <"${STATE_DIR}/instance/${file}"
      if [[ "${host}" == "${TARGET}" ]]; then INSTANCE="${file}"; fi
    done
  fi
  if is "host/${TARGET}/unresolved" yes; then
    printf 'psql: error: could not translate host name "%s" to address: Name or service not known\n' "${TARGET}" >&2
    return 2
  elif ! is_postgres_up; then
    printf 'psql: error: connection to server at "%s" failed: Connection refused\n' "${TARGET}" >&2
    return 2
  fi
  while [[ "$1" != '-c' ]]; do shift; done
  shift 2 # the session's settings
  while (($# > 0)); do
    answer_query "$2"
    shift 2
  done
}

answer_query() {
  local sql="$1"
  case "${sql}" in
    '\echo '*' :ERROR') echo "${sql:6:-7} false" ;;
    '\set ON_ERROR_STOP on') ;;
    *'SELECT max(at)'*) echo '2026-11-03 02:00:00+00' ;;
    *timeline_fork*) print_fork "${sql}" ;;
    *progress_files*) echo '["16384/16500"]' ;;
    *original_commits*) if is originals-lost yes; then echo '{}'; else echo '{"9057":{"2026-11-03 02:00:00.000000":true}}'; fi ;;
    *pg_temp.advance*) echo '{"is_planned":true,"tables":0,"compared":0,"changes":[],"questions":[],"doubts":[]}' ;;
    *forget_streaming*) echo '[]' ;;
    *plan_comparison\ CASCADE* | *'DELETE FROM plan_comparison.changes'*) echo true ;;
    *local_host*) jq -nc '[range(1; 10) | {"n\(.)": {id: ., dsn: "host=node"}}] | add' ;;
    *has_discards*) echo '{}' ;;
    *of_extensions*) echo '{"schema":{},"local":[],"digests":{}}' ;;
    *pg_db_role_setting* | *has_failed*) echo '{}' ;;
    *is_blocking*) echo '{"blockers":[],"needs":[]}' ;;
    *'"synced"'*) echo '""' ;;
    *etcd_hosts*) print_readiness ;;
    *pg_prepared_xacts*) echo '[]' ;;
    *plan.sources*) echo true ;;
    *'sync -f'*) echo true ;;
    *'df -Pk'*) echo '{"size":50331648,"free":1073741824,"wal_rate":1000}' ;;
    *awaited_standbys*) print_state ;;
    *shared_range*) list_commits "${sql}" ;;
    *has_large_objects*) print_replication_metadata ;;
    *jsonb_each_text*) compare_commits "${sql}" ;;
    *"'has_slot'"*) print_peers ;;
    *get_lsn_from_commit_ts*) printf '%s\n' "${LSN}" ;;
    *plan_recovery_* | *pg_replication_origin_advance* | *setval*) ;;
    *default_transaction_read_only* | *spock.readonly* | *pg_reload_conf*) ;;
    *has_own_commits*) echo false ;;
    *'min(c.timestamp)'* | *commit_clock*) echo '"0"' ;;
    *spock.sync_event*) printf '%s\n' "${LSN}" ;;
    *spock.progress*) print_progress ;;
    *pg_switch_wal*) printf '"000000010000000000000003"\n' ;;
    *pg_ls_archive_statusdir* | *node_local_interface* | *pg_service.conf*) echo true ;;
    *) unsupported "${sql}" ;;
  esac
}

is_postgres_up() {
  if is "host/${TARGET}/mute-postgres" yes; then return 1; fi
  if [[ -z "${INSTANCE}" ]]; then
    is "host/${TARGET}/power" on && runs_postgres "${TARGET}"
  else
    is_patroni_running "${INSTANCE}" && read_pgdata && ((${#COMMITS[@]} > 0))
  fi
}

print_state() {
  local is_primary=true commits='"1":"0"' replicas='' history=null next_xid=2 xid id
  local -a histories
  if [[ -z "${INSTANCE}" ]]; then
    POSITION="${LSN}" TIMELINE=1
  else
    is primary "${INSTANCE}" || is_primary=false
    for xid in "${!COMMITS[@]}"; do commits+=",\"$((xid + 1))\":\"$((EPOCH + COMMITS[xid]))\""; done
    commits="${commits#*,}" next_xid=$((${#COMMITS[@]} + 1))
    histories=("${PGDATA}"/pg_wal/*.history)
    if ((TIMELINE > 1)); then history=$(sha256sum <"${histories[-1]}") history="\"${history%% *}\""; fi
    for id in "${REPLICATED[@]}"; do
      if [[ "${id}" != "${INSTANCE}" ]] && is_patroni_running "${id}"; then replicas+="${replicas:+,}\"${id}\""; fi
    done
  fi
  printf '{"is_primary":%s,"timeline":%s,"position":%s,"history":%s,"is_replaying":false,"commits":{%s},' \
    "${is_primary}" "${TIMELINE}" "${POSITION}" "${history}" "${commits}"
  printf '"next_xid":%s,"replicas":[%s],"has_spock":true,"is_archiving":true}\n' "${next_xid}" "${replicas}"
}

# A simulated history file names the instance that was promoted, and the position at which it left the previous timeline.
print_fork() {
  local sql="$1" timeline own next position history=null
  [[ "${sql}" =~ ([0-9]+).[[:space:]]*$ ]] || unsupported "${sql}"
  timeline="${BASH_REMATCH[1]}"
  printf -v own '%s/pg_wal/%08X.history' "${PGDATA}" "${timeline}"
  printf -v next '%s/pg_wal/%08X.history' "${PGDATA}" "$((timeline + 1))"
  [[ -e "${next}" ]] || return 0
  read -r _ position <"${next}"
  if ((timeline > 1)); then history=$(sha256sum <"${own}") history="\"${history%% *}\""; fi
  printf '{"timeline":%s,"position":%s,"history":%s}\n' "${timeline}" "${position}" "${history}"
}

# Answers the query about readiness for a failover. The simulated Patroni lists every server that was ever a member.
print_readiness() {
  local hosts
  hosts=$(cut -d '|' -f 5 "${STATE_DIR}"/members/* | sed 's|.*//||; s/.*/"&"/' | paste -sd ,)
  printf '{"etcd_hosts":[%s],"ready_slots":["slot"]}\n' "${hosts}"
}

list_commits() {
  local sql="$1" until xid listed=''
  [[ "${sql}" =~ ([0-9]+).::bigint\ AS\ until ]] || unsupported "${sql}"
  until="${BASH_REMATCH[1]}"
  for ((xid = 1; xid < until; xid++)); do listed+=",\"${xid}\":[\"$((EPOCH + COMMITS[xid - 1]))\",true]"; done
  printf '{"shared_range":{%s},"later":{"own":%s,"received":0,"is_complete":true}}\n' \
    "${listed#,}" "$((${#COMMITS[@]} + 1 - until))"
}

compare_commits() {
  local rest="$1" pattern='"([0-9]+)":"([0-9]+)"(.*)'
  while [[ -n "${INSTANCE}" && "${rest}" =~ ${pattern} ]]; do
    if [[ "${COMMITS[BASH_REMATCH[1] - 1]:-}" != "$((BASH_REMATCH[2] - EPOCH))" ]]; then
      echo false
      return
    fi
    rest="${BASH_REMATCH[3]}"
  done
  echo true
}

print_replication_metadata() {
  local node slots='"slot"' number subscriptions=''
  if [[ -n "${INSTANCE}" ]] && ! is primary "${INSTANCE}"; then return; fi
  node=$(jq -r --arg host "${TARGET}" 'first(.instances[]? | select(.host_id == $host).node_name)' \
    "${STATE_DIR}"/database/*.json)
  node="${node%%$'\n'*}"
  if is "host/${TARGET}/no-slots" yes; then slots=''; fi
  for ((number = 1; number <= ${#HOSTS[@]}; number++)); do
    subscriptions+=",\"n${number}\":{\"name\":\"sub\",\"slot\":\"slot\",\"sets\":[],\"is_enabled\":true}"
  done
  printf '{"node":"%s","system":"%s","sets":{},"tables":{},"subscriptions":{%s},"slots":[%s],' \
    "${node}" "${node}" "${subscriptions#,}" "${slots}"
  printf '"syncing":[],"sequences":{},"views":[],"extensions":[]}\n'
}

# Prints the replication position of each other database node. In the simulation, no subscriber is ever ahead of a
# promoted instance.
print_peers() {
  local number peers=''
  for ((number = 1; number <= ${#HOSTS[@]}; number++)); do
    if [[ "${INSTANCE}" == *"-n${number}-"* ]]; then continue; fi
    peers+=",\"n${number}\":{\"has_slot\":true,\"position\":${LSN},\"last_commit\":\"0\"}"
  done
  printf '{%s}\n' "${peers#,}"
}

print_progress() {
  local number nodes=''
  for ((number = 1; number <= ${#HOSTS[@]}; number++)); do
    nodes+=", \"n${number}\": {\"slot\": \"slot\", \"lsn\": ${LSN}, \"received_until\": \"0\","
    nodes+=' "received_at_least": "0",'
    if is "host/${TARGET}/has-applied" yes; then nodes+=' "last_applied": "0",'; fi
    nodes+=' "committed_at": "2026-11-03T02:00:00+00:00"}'
  done
  printf '{%s}\n' "${nodes#, }"
}
