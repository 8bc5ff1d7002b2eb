# Postgres looks healthy for a while after its Patroni has lost etcd, and in failsafe mode for good. The sign is that
# Patroni's member key expires with its lease.

# Prints the instances of a database whose Patroni has a member key.
list_registered_instances() {
  local database="$1"
  read_etcd get --prefix --keys-only "/patroni/${database}:" | sed -n 's|.*/members/||p'
}

list_member_keys() { read_etcd get --prefix --keys-only /patroni/ | sed -n '\|/members/|p'; }

# Prints the output of a function that relies on the member keys. It runs while stale leases expire, and again if one has.
with_proven_leases() {
  local remaining keys result current
  remaining=$(get_lease_wait)
  if ((remaining == 0)); then
    "$@"
    return
  fi
  keys=$(list_member_keys)
  result=$("$@")
  wait_for_stale_leases
  current=$(list_member_keys)
  if [[ "${current}" != "${keys}" ]]; then result=$("$@"); fi
  if [[ -n "${result}" ]]; then echo "${result}"; fi
}

wait_for_stale_leases() {
  local remaining
  remaining=$(get_lease_wait)
  if ((remaining == 0)); then return 0; fi
  info "Waiting ${remaining} s to see that every Patroni has reconnected to etcd"
  sleep "${remaining}"
}

# A Patroni can lose etcd when that restarts, and a new etcd leader extends every lease. So a member key proves nothing
# until one TTL after the last restart. Prints the seconds until then.
get_lease_wait() {
  local ttl age margin=2
  ttl=$(get_keys_below /patroni/ | jq '[to_entries[] | select(.key | endswith("/config")).value.ttl // 30] | max // 0')
  age=$(get_seconds_since_restart)
  echo "$((ttl > 0 && age < ttl + margin ? ttl + margin - age : 0))"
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
