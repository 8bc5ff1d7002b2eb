# Records which new nodes are still closed to clients, so that monitoring can report an unfinished host replacement.

# Writes a database's closed nodes to a local file, or removes the file if there are none. triage.sh and watch.sh read
# that file, so they can report closed nodes without etcd.
record_closed_nodes() {
  local database="$1" nodes="$2"
  if [[ -n "${nodes}" ]]; then
    run mkdir -p -- plan-recovery/closed
    run tee -- "plan-recovery/closed/${database}" <<<"${nodes}"
  elif [[ -e "plan-recovery/closed/${database}" ]]; then
    run rm -- "plan-recovery/closed/${database}"
  fi
}
