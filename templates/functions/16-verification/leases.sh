# Checks that every Patroni is still connected to etcd. Postgres cannot show that: it looks healthy for a while after
# its Patroni has lost etcd, and forever in failsafe mode. The reliable sign of a lost connection is in etcd, where
# Patroni's member key disappears when its lease expires.

# Prints how many seconds to wait before a member key in etcd proves that its Patroni is connected. When etcd restarts,
# the new leader renews every lease. So the key of a Patroni that has failed to reconnect stays in etcd for one TTL
# after the last restart.
get_seconds_until_leases_expire() {
  local records="$1"
  local ttl marker modified now age restarted margin=2
  ttl=$(jq '[.patroni | to_entries[] | select(.key | endswith("/config")) | .value.ttl // 30] | max // 0' <<<"${records}")
  restarted=$(get_step_time started)
  for marker in "${RUN_DIR}"/restarted.*; do
    if [[ ! -e "${marker}" ]]; then continue; fi
    modified=$(date -r "${marker}" +%s)
    if ((modified > restarted)); then restarted="${modified}"; fi
  done
  now=$(date +%s)
  age=$((now > restarted ? now - restarted : 0)) # the clock may have been set back
  echo "$((ttl > 0 && age < ttl + margin ? ttl + margin - age : 0))"
}

# Sleeps until the deadline, by which any disconnected Patroni will have lost its member key in etcd.
wait_for_patroni_leases_to_expire() {
  local deadline="$1"
  local remaining
  remaining=$((deadline - $(get_uptime)))
  if ((remaining <= 0)); then return 0; fi
  info "Waiting ${remaining} s to see that every Patroni has reconnected to etcd"
  sleep "${remaining}"
}

# Prints Patroni's members and leaders, from the etcd keys in the argument `records`.
list_patroni_members() {
  local records="$1"
  jq -c '.patroni | [keys[] | select(contains("/members/"))] + [to_entries[] | select(.key | endswith("/leader")).value]' \
    <<<"${records}"
}

# Prints the database reports that are still valid after the wait for stale Patroni leases. The reports were made during
# that wait, to save time. A report is dropped if its database was BROKEN or still catching up. All reports are dropped
# if a Patroni member or leader has changed in the meantime.
filter_still_valid_reports() {
  local reports="$1" members_before="$2" records="$3"
  local members
  members=$(list_patroni_members "${records}")
  if [[ "${members}" == "${members_before}" ]]; then jq -c 'select(.is_settled and .status != "BROKEN")' <<<"${reports}"; fi
}
