# Describes the possible effects of the promote script. The operator sees them in its confirmation prompt, and in the
# prompt of every script that calls it.

# Tells the operator, for the confirmation prompt, that an instance of each held node may be promoted.
announce_held_nodes() {
  local holds="$1"
  local scope
  for scope in ${holds}; do announce_held_node "${scope}"; done
  if [[ -n "${holds}" ]]; then add_irreversible_effect 'promoting a replica'; fi
}

announce_held_node() {
  local scope="$1"
  announce_planned_effect "${scope}" promotes-most-advanced 'has no primary. Its most advanced instance is promoted, unless an absent instance may have newer commits'
}

# Warns the operator that a promotion leaves out absent or diverged instances. The new primary will lack any commits
# that only those instances have.
announce_promotion_data_loss() {
  local decision="$1"
  local line
  line=$(jq -r 'select(.outcome == "promote") | (.left_out + .outdated | map(.host) | select(. != [])) as $hosts
    | "\(.scope) promotes:\(.winner.host):\($hosts | join(",")) gets a primary on \(.winner.host), "
      + "without the commits that only \($hosts | join(", ")) has"' <<<"${decision}")
  announce_planned_effects "${line}"
}

# Tells the operator, for the confirmation prompt, which promoted nodes still have to resume replication.
announce_unfinished_promotions() {
  local keys key scope
  keys=$(read_etcd get --prefix --keys-only plan-recovery/promotions/)
  for key in ${keys}; do
    scope="${key##*/}"
    announce_planned_effect "${scope}" resumes-replication 'resumes replication with any other node that is back'
  done
  if [[ -n "${keys}" ]]; then add_irreversible_effect 'repositioning the Spock subscriptions. Commits of the old primary may then be missing on some nodes, which verification reports'; fi
}

# Tells the operator, for the confirmation prompt, everything that the promote script may do when it runs on this host.
announce_pending_promotions() {
  local records="$1"
  local holds chosen scope rejoining
  holds=$(list_active_promotion_holds "${records}")
  for scope in ${holds}; do
    chosen=$(jq -r --arg scope "${scope}" --arg named "${OPTIONS[--promote]:-}" \
      'first(.instances[] | select(.scope == $scope and IN(.id; $named / "," | .[])).id)' <<<"${records}")
    if [[ -n "${chosen}" ]]; then
      announce_planned_effect "${scope}" "promotes:${chosen}" "has no primary. ${chosen} is promoted, as --promote asks"
    else
      announce_held_node "${scope}"
    fi
  done
  if [[ -n "${holds}" ]]; then add_irreversible_effect 'promoting a replica'; fi
  announce_unfinished_promotions
  rejoining=$(jq -r --arg host "${HOST}" '.quarantine[] | select(.host == $host) | .scope
    | "\(.) replica-rejoins:\($host) gets its replica on \($host) back. If it has commits that the primary lacks, its data is set aside"' <<<"${records}")
  announce_planned_effects "${rejoining}"
}
