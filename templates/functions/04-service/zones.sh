# Groups hosts by zone, so that the operator answers one question for each lost zone. The zones are read from plan.json
# at run time, so that renaming a zone does not change any reviewed script.

# Groups hosts by zone for a prompt, and prints a line NAME HOST... for each group. NAME is the zone that the hosts
# share. Any other host is a group by itself, and NAME is that host. Zones and hosts never have the same name. If
# plan.json is missing, every host is a group by itself.
group_hosts_by_zone() {
  local hosts="$1"
  local plan="${SELF%/*}/plan.json"
  if [[ ! -f "${plan}" ]]; then plan='/dev/null'; fi
  jq_group_by_zone -rn --arg hosts "${hosts}" "${plan}"
}
