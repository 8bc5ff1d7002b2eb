# Groups hosts by zone, so that the operator answers one question for each lost zone. The zones are read from the
# bundle's plan.json, because they are only labels, and changing one must not change a reviewed script.

# Groups hosts for a prompt, and prints a line NAME HOST... for each group. Several hosts in one zone form a group with
# the zone's name. Any other host is a group by itself, with its own name, which never equals a zone's. Without
# plan.json, no host has a zone.
group_hosts_by_zone() {
  local hosts="$1"
  local plan="${SELF%/*}/plan.json"
  if [[ ! -f "${plan}" ]]; then plan='/dev/null'; fi
  jq_group_by_zone -rn --arg hosts "${hosts}" "${plan}"
}
