# Collects two more findings for triage.sh: etcd's alarms, and the database nodes whose promotion is on hold.

# Prints the etcd client URLs of all servers, separated by commas.
get_client_urls() {
  local row mode client_url
  for row in "${ENDPOINTS[@]}"; do
    read -r _ mode _ _ _ client_url _ <<<"${row}"
    if [[ "${mode}" == 'server' ]]; then echo "${client_url}"; fi
  done | paste -sd ,
}

# Prints "DATABASE:NODE held" for each hold in etcd, and "DATABASE:NODE held-here" for each file in plan-recovery/holds.
# etcd answers only while it has a leader, but the files are outdated once another host has ended a hold. So the last
# line is `complete` if the files can be ignored. They cannot after a rollback, whose holds are not in etcd yet.
collect_blocked_promotions() {
  local endpoints
  list_blocked_promotions | sed 's/$/ held-here/'
  endpoints=$(get_client_urls)
  ETCDCTL_ENDPOINTS="${endpoints}" etcdctl_within "${LIMIT}" get --prefix --keys-only plan-recovery/holds/ \
    | sed -n 's,^plan-recovery/holds/\(.*\),\1 held,p' || return
  if ! has_any_file plan-recovery/stopped/*; then echo complete; fi
}

# Prints etcd's active alarm, if any, and the commands that clear a NOSPACE alarm. The quorum check does not notice an
# alarm, because etcd keeps its leader while it rejects writes.
collect_alarm() {
  local response endpoints script
  local -a lines
  response=$(etcd_http_request "${LIMIT}" "${CLIENT_URL}/health?serializable=true")
  if [[ ! "${response}" =~ \"reason\":\"ALARM\ ([A-Z]+) ]]; then return; fi
  echo "alarm ${BASH_REMATCH[1]}"
  endpoints=$(get_client_urls)
  lines=("(cd ${DATA_DIR@Q} && export PATH=${PATH@Q} ETCDCTL_ENDPOINTS=${endpoints@Q}"
    '  ETCDCTL_CACERT=certificates/ca.crt ETCDCTL_CERT=certificates/etcd-user.crt ETCDCTL_KEY=certificates/etcd-user.key'
    "  ETCDCTL_USER=\$(jq -r '.etcd_username + \":\" + .etcd_password' generated.config.json)"
    '  export ETCDCTL_CACERT ETCDCTL_CERT ETCDCTL_KEY ETCDCTL_USER ETCDCTL_DIAL_TIMEOUT=30s ETCDCTL_COMMAND_TIMEOUT=1h'
    "  etcdctl compact --physical \"\$(etcdctl get -w json / | jq .header.revision)\""
    '  etcdctl defrag; etcdctl alarm disarm)')
  if [[ -n "${SUDO_USER:-}" ]]; then # only root can enter the data directory
    printf -v script '%s\n' "${lines[@]}"
    lines=("sudo bash -c ${script@Q}")
  fi
  printf 'command %s\n' "${lines[@]}"
}
