# Postgres looks healthy for a while after its Patroni has lost etcd, and in failsafe mode for good. The sign is that
# Patroni's member key expires with its lease.

# Prints the instances of a database whose Patroni has a member key.
list_registered_instances() {
  local database="$1"
  read_etcd get --prefix --keys-only "/patroni/${database}:" | sed -n 's|.*/members/||p'
}

# A Patroni can lose etcd when that restarts, and a new etcd leader extends every lease. So a member key proves nothing
# until one TTL after the last restart.
wait_for_stale_leases() {
  local ttl age remaining margin=2
  ttl=$(get_keys_below /patroni/ | jq '[to_entries[] | select(.key | endswith("/config")).value.ttl // 30] | max // 0')
  if ((ttl == 0)); then return 0; fi
  age=$(get_seconds_since_restart)
  for ((remaining = ttl + margin - age; remaining > 0; remaining -= 15)); do
    info "Waiting ${remaining} s to see that every Patroni has reconnected to etcd"
    sleep "$((remaining < 15 ? remaining : 15))"
  done
}

# Prints how long ago this recovery last started a server, or 0 if the clock has been set back since.
get_seconds_since_restart() {
  local marker modified now latest=0
  for marker in "${RUN_DIR}/started" "${RUN_DIR}"/restarted.*; do
    if [[ ! -e "${marker}" ]]; then continue; fi
    modified=$(date -r "${marker}" +%s)
    if ((modified > latest)); then latest="${modified}"; fi
  done
  now=$(date +%s)
  echo "$((now > latest ? now - latest : 0))"
}
