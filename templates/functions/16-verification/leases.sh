# Postgres looks healthy for a while after its Patroni has lost etcd, and in failsafe mode for good. The sign is that
# Patroni's member key expires with its lease.

# A Patroni can lose etcd when that restarts, and a new etcd leader extends every lease. So a member key proves nothing
# until one TTL after the last restart. Prints the seconds until then.
get_lease_wait() {
  local records="$1"
  local ttl marker modified now age restarted=0 margin=2
  ttl=$(jq '[.patroni | to_entries[] | select(.key | endswith("/config")) | .value.ttl // 30] | max // 0' <<<"${records}")
  for marker in "${RUN_DIR}/started" "${RUN_DIR}"/restarted.*; do
    if [[ ! -e "${marker}" ]]; then continue; fi
    modified=$(date -r "${marker}" +%s)
    if ((modified > restarted)); then restarted="${modified}"; fi
  done
  now=$(date +%s)
  age=$((now > restarted ? now - restarted : 0)) # the clock may have been set back
  echo "$((ttl > 0 && age < ttl + margin ? ttl + margin - age : 0))"
}
