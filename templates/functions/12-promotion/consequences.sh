# Describes what the promote script may do. These lines appear in the confirmation prompt of that script, and of every
# script that starts it.

announce_held_nodes() {
  local holds="$1"
  local scope
  for scope in ${holds}; do
    announce_planned_effect "${scope}" 'has no primary. Its most advanced instance is promoted, unless an absent instance may have newer commits'
  done
  if [[ -n "${holds}" ]]; then add_irreversible_effect 'promoting a replica'; fi
}

# If a replica is to be promoted while other instances of its node are absent or have diverged, tells the operator that
# the new primary will lack any commits that only those instances have.
announce_promotion_data_loss() {
  local verdict="$1"
  local line
  line=$(jq -r 'select(.outcome == "promote") | (.left_out + .outdated | map(.host) | select(. != [])) as $hosts
    | "\(.scope) gets a primary on \(.winner.host), without the commits that only "
      + "\($hosts | join(", ")) has"' <<<"${verdict}")
  announce_planned_effects "${line}"
}

announce_unfinished_promotions() {
  local keys key scope
  keys=$(read_etcd get --prefix --keys-only plan-recovery/promotions/)
  for key in ${keys}; do
    scope="${key##*/}"
    announce_planned_effect "${scope}" 'resumes replication with any other node that is back'
  done
  if [[ -n "${keys}" ]]; then add_irreversible_effect 'repositioning the Spock subscriptions'; fi
}

announce_pending_promotions() {
  local records="$1"
  local holds rejoining
  holds=$(list_active_promotion_holds "${records}")
  announce_held_nodes "${holds}"
  announce_unfinished_promotions
  rejoining=$(jq -r --arg host "${HOST}" '.quarantine[] | select(.host == $host) | .scope
    | "\(.) gets its replica on \($host) back. If it has commits that the primary lacks, its data is set aside"' <<<"${records}")
  announce_planned_effects "${rejoining}"
}
