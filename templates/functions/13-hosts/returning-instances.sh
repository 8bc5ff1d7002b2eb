# Tells the operator, for the confirmation prompt, what happens to the instances of a returning host.
announce_returning_instances() {
  local records effects
  records=$(read_etcd_database_state)
  effects=$(jq -r --arg host "${HOST}" \
    '.instances[] | select(.host == $host).scope | "\(.) keeps-instance:\($host) keeps its instance on \($host)"' <<<"${records}")
  announce_planned_effects "${effects}"
  announce_restart_for_new_addresses
  announce_dropped_instances "${records}"
  announce_pending_promotions "${records}"
}

announce_restart_for_new_addresses() {
  if must_update_patroni_addresses; then announce_planned_effect "${HOST}" restarts-instances 'restarts its database instances with the new addresses'; fi
}
