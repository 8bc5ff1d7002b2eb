# shellcheck shell=bash
# Simulates the HTTP endpoints of an etcd member that need no authentication.

serve_etcd() {
  # triage.sh --deep starts a copy of the host's data, without TLS.
  if [[ "${LISTENER} ${URL}" == 'process http://'*/metrics ]]; then reply_metrics; fi
  check_tls "${CACERT}" "${CERT}" || fail_with "${TLS_STATUS}" "${TLS_ERROR}"
  cluster_of "${AT}"
  if [[ "${LISTENER}" == peer ]]; then
    # The real peer port treats HTTP/2 as gRPC, so only an HTTP/1.1 request gets an answer.
    [[ "${HTTP}" == 1.1 ]] || fail_with 52 'Empty reply from server'
    take_cluster_id "${CLUSTER}"
    printf -v HEADERS 'X-Etcd-Cluster-Id: %x\r\n' "${CLUSTER_ID}"
  elif is "host/${AT}/cp" stuck || is "host/${AT}/mute" waits; then
    time_out
  fi
  case "${LISTENER} ${METHOD} ${ROUTE}" in
    'process GET /health') reply 200 '{"health":"true","reason":""}' ;;
    'client GET /health') reply_health ;;
    'client GET /metrics') reply_metrics ;;
    'client POST /v3/cluster/member/list') reply 200 '{"header":{"raft_term":"2"}}' ;;
    'peer GET /members') reply_members ;;
    'peer GET /members/hashkv') reply_hash ;;
    'peer POST '*) reply 405 'Method Not Allowed' ;;
    *) ;;
  esac
}

reply_health() {
  local reason=''
  if is "host/${AT}/cp" noquorum; then reason='RAFT NO LEADER'; fi
  if ! is alarms '' && [[ "${URL}" != *exclude=* ]]; then reason='ALARM NOSPACE'; fi
  take reason "host/${AT}/health" "${reason}"
  if [[ -z "${reason}" ]]; then reply 200 '{"health":"true","reason":""}'; fi
  reply 503 "{\"health\":\"false\",\"reason\":\"${reason}\"}"
}

# Sets REVISION. host/HOST/revision overrides it; `none` makes it unreadable.
take_revision() {
  data_of "${AT}"
  read_db "${DATA}/etcd/member/snap/db"
  take REVISION "host/${AT}/revision" "${DB[revision]:-none}"
  if [[ "${REVISION}" == none ]]; then time_out; fi
}

# Serves /metrics. Like the real endpoint, it prints large numbers with an exponent.
reply_metrics() {
  local leader=1 body
  take_revision
  if ((REVISION >= 1000000)); then printf -v REVISION '%.12e' "${REVISION}"; fi
  if is "host/${AT}/cp" noquorum; then leader=0; fi
  printf -v body 'etcd_%s %s\n' debugging_mvcc_current_revision "${REVISION}" debugging_mvcc_keys_total 321 \
    mvcc_db_total_size_in_bytes 2048 server_has_leader "${leader}" server_proposals_applied_total "${REVISION}"
  reply 200 "${body%$'\n'}"
}

reply_hash() {
  [[ "${BODY}" == '{'*'}' ]] || reply 400 'error unmarshalling request'
  take_revision
  reply 200 "{\"header\":{\"revision\":${REVISION}},\"hash\":1084519789,\"compact_revision\":-1,\"hash_revision\":${REVISION}}"
}

# etcd leaves out isLearner if it is false, and the name of a member that has never started.
reply_members() {
  local id status name peer client learner members=''
  while IFS='|' read -r id status name peer client learner; do
    printf -v members '%s{"id":%u,"peerURLs":["%s"]' "${members}${members:+,}" "0x${id}" "${peer}"
    if [[ "${learner}" == true ]]; then members+=',"isLearner":true'; fi
    if [[ "${status}" == started ]]; then members+=",\"name\":\"${name}\",\"clientURLs\":[${client:+\"${client}\"}]"; fi
    members+='}'
  done <"${STATE_DIR}/members/${CLUSTER}"
  reply 200 "[${members}]"
}
