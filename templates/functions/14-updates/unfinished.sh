# Says what a replacement has left unfinished. A new node is closed to clients until it has been verified.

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
