# Groups hosts by zone, so that the operator answers one question for each lost zone. The zones are read from plan.json
# at run time, so that renaming a zone does not change any reviewed script.

# Groups hosts for a prompt, and prints a line NAME HOST... for each group. Hosts that share a zone form a group named
# after the zone. Every other host forms its own group, named after the host. (No host has a zone's name.) Without
# plan.json, no host has a zone.
group_hosts_by_zone() {
  local hosts="$1"
  local plan="${SELF%/*}/plan.json"
  if [[ ! -f "${plan}" ]]; then plan='/dev/null'; fi
  jq_group_by_zone -rn --arg hosts "${hosts}" "${plan}"
}
