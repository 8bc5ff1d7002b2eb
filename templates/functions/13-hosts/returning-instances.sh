announce_returning_instances() {
  local consequences
  consequences=$(get_instances | jq -r --arg host "${HOST}" \
    '.[] | select(.host == $host).scope | "\(sub(":"; "/")) keeps its instance on \($host)"')
  announce_consequences "${consequences}"
  announce_repointing
  announce_dropped_instances
  announce_promotion_work
}

announce_repointing() {
  if must_repoint_instances; then announce_consequence "${HOST}" 'restarts its database instances with the new addresses'; fi
}
