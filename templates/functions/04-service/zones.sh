# Groups hosts by zone, so that the operator answers one question for each lost zone. The zones are read from the
# bundle's plan.json, because they are only labels, and changing one must not change a reviewed script.

# Prints one line for each zone that has several of the given hosts: ZONE HOST HOST... Every other host gets a line of
# its own, HOST HOST. No zone is named like a host. Without plan.json, no host has a zone.
group_hosts_by_zone() {
  local hosts="$1"
  local plan="${SELF%/*}/plan.json"
  if [[ ! -f "${plan}" ]]; then plan='/dev/null'; fi
  jq_group_by_zone -rn --arg hosts "${hosts}" "${plan}"
}
