# Says what a replacement has left unfinished. A new node is closed to clients until it has been verified.

# The Control Plane puts the rules for its own users, which Spock and Patroni connect as, ahead of this one.
get_closing_rule() { echo 'host all all all reject # closed by plan-recovery until this node is verified'; }

# Prints the closed nodes, separated by commas. The API stores a spec before it applies it, so a node also counts as
# closed from the moment the opening is sent until it has succeeded.
get_closed_nodes() {
  local record_file="$1" database_file="$2"
  local rule
  rule=$(get_closing_rule)
  jq -nr --arg rule "${rule}" 'input.closed as $closed
    | [input.spec.nodes[] | select(IN(.pg_hba_conf[]?; $rule) or IN(.name; $closed[]?)).name] | join(",")' \
    "${record_file}" "${database_file}"
}

# triage.sh and watch.sh read this file, which needs no etcd.
show_closed_nodes() {
  local database="$1" nodes="$2"
  if [[ -n "${nodes}" ]]; then
    run mkdir -p -- plan-recovery/closed
    run tee -- "plan-recovery/closed/${database}" <<<"${nodes}"
  elif [[ -e "plan-recovery/closed/${database}" ]]; then
    run rm -- "plan-recovery/closed/${database}"
  fi
}

# Prints what host removals have left to do for a database, one item per line.
list_missing_redundancy() {
  local database="$1" database_file="$2" voters="$3"
  local retired
  retired=$(etcdctl_timed get --prefix --keys-only plan-recovery/retired/) || return
  get_removal_record "${database}" "${database_file}" \
    | jq_list_missing_redundancy -r --slurpfile database "${database_file}" --arg voters "${voters}" \
      --arg retired "${retired}"
}
