# Reads the facts, and prints the restore plan. Its checksum shows later that it has not been damaged or edited.
derive_restore_plan() {
  local plan checksum
  plan=$(jq_plan_restore -cS)
  checksum=$(sha256sum <<<"${plan}")
  jq --arg checksum "${checksum%% *}" '{format, $checksum} + del(.facts) + {facts}' <<<"${plan}"
}

# Prints the effects of the plan in a file, as lines for announce_planned_effects.
list_restore_effects() { jq -r '.effects[] | "\(.subject) \(.kind) \(.text)"' "$1"; }

describe_irreversible_restore_effects() { jq -r '[.irreversible[].text] | join("; ") + "."' "$1"; }

# Says why the plan holds every node with replicas, unless the operator has asked for that or is about to be asked.
report_reason_to_hold() {
  local file="$1"
  local reason
  local -A explanation=(
    [backup]='a backup is restored'
    [requested]='you have asked this recovery to hold promotions'
    [unread]="the check could not read the revision of ${HOST}"
    [restarted]="etcd on ${HOST} has stopped or restarted since it lost quorum"
    ['leader-seen']="another server was seen with a leader while ${HOST} had none"
  )
  reason=$(jq -r '.promotion.reason | values' "${file}")
  if [[ "${reason}" == 'partition' ]]; then
    if can_prompt_operator; then return 0; fi
    inform_once "The absent servers may have kept running behind a network partition, so any database node with replicas stays read-only until its instances have been compared"
  elif [[ -n "${reason}" && -n "${OPTIONS['--no-partition']:-}" ]]; then
    warn "--no-partition has no effect, because ${explanation["${reason}"]}"
  fi
}
