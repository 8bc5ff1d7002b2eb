announce_returning_instances() {
  local records consequences
  records=$(read_records)
  consequences=$(jq -r --arg host "${HOST}" \
    '.instances[] | select(.host == $host).scope | "\(.) keeps its instance on \($host)"' <<<"${records}")
  announce_consequences "${consequences}"
  announce_repointing
  announce_dropped_instances "${records}"
  announce_promotion_work "${records}"
}

announce_repointing() {
  if must_repoint_instances; then announce_consequence "${HOST}" 'restarts its database instances with the new addresses'; fi
}
