# Reads the facts that check.sh has collected, and prints the restore plan with a checksum, which reveals later edits.
derive_restore_plan() {
  local plan checksum
  plan=$(jq_plan_restore -cS)
  checksum=$(sha256sum <<<"${plan}")
  jq --arg checksum "${checksum%% *}" '{format, $checksum} + del(.facts) + {facts}' <<<"${plan}"
}

# Prints the effects of the restore plan in the given file, as lines of SUBJECT KIND TEXT, for the confirmation prompt.
list_restore_effects() { jq -r '.effects[] | "\(.subject) \(.kind) \(.text)"' "$1"; }

describe_irreversible_restore_effects() { jq -r '[.irreversible[].text] | join("; ") + "."' "$1"; }

# Explains why the restore plan holds every database node with replicas, if that could surprise the operator. There are
# two such cases: --no-partition was given but has no effect, or the script could not ask about a network partition.
explain_why_nodes_are_held() {
  local file="$1"
  local reason
  local -A explanation=(
    [backup]='a backup is restored'
    [requested]='you have asked this recovery to hold promotions'
    [unread]="the check could not read the revision of ${HOST}"
    [restarted]="etcd on ${HOST} has stopped or restarted since it lost quorum, or was too slow to answer"
    ['leader-seen']="another server was seen with a leader, or about to elect one, while ${HOST} had none"
  )
  reason=$(jq -r '.promotion.reason | values' "${file}")
  if [[ "${reason}" == 'partition' ]]; then
    if can_prompt_operator; then return 0; fi
    inform_once "The absent servers may have kept running behind a network partition, so any database node with replicas stays read-only until its instances have been compared"
  elif [[ -n "${reason}" && -n "${OPTIONS['--no-partition']:-}" ]]; then
    warn "--no-partition has no effect, because ${explanation["${reason}"]}"
  fi
}
