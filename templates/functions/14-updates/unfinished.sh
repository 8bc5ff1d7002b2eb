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
