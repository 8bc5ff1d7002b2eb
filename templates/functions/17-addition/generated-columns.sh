# Spock cannot copy a generated column, so its source leaves it out for as long as the copy takes.

# Leaves the generated columns out of the replication sets of these nodes (a JSON array), and of no others, or fails.
set_column_lists() {
  local database="$1" sources="$2"
  local sql
  sql=$(sql_set_column_lists sources="${sources}") || return
  # Change: psql UPDATE spock.replication_set_table ... (leaves out generated columns on the source, until the copy is complete)
  change_primaries "${database}" "${sql}"
}

omit_generated_columns() {
  local database="$1" sources="$2"
  set_column_lists "${database}" "${sources}" \
    || warn "could not leave out the generated columns of database ${database}, so its copy may fail: plan-recovery/log says why"
}

# A list that stayed would keep a later column from replicating, and verification does not see these lists.
remove_column_lists() {
  local database="$1"
  local problem="could not remove the temporary column lists of database ${database}: plan-recovery/log says why"
  if set_column_lists "${database}" '[]'; then return 0; fi
  if ! is_listed "${database}" "${OPTIONS['--skip-verification']:-}"; then
    die 75 "${problem}" 'check that each of its nodes has a primary, then run this script again'
  fi
  warn "${problem}. Remove them yourself: see Generated columns in replacing-hosts.md"
}
