# Spock cannot copy a generated column to a new node. For the duration of the copy, the source node's replication sets
# therefore get column lists that leave the generated columns out.

# Stops the nodes in `sources` (a JSON array) from sending generated columns. For that, it sets temporary column lists
# in their replication sets. On all other nodes, it removes such lists. Fails if any node cannot be updated.
set_temporary_column_lists() {
  local database="$1" sources="$2"
  local sql
  sql=$(sql_set_column_lists sources="${sources}") || return
  # Change: psql UPDATE spock.replication_set_table ... (leaves out generated columns on the source, until the copy is complete)
  run_sql_on_primaries "${database}" "${sql}"
}

# Keeps generated columns out of the copy of a node. If that fails, prints a warning and continues.
omit_generated_columns() {
  local database="$1" sources="$2"
  local cause
  if set_temporary_column_lists "${database}" "${sources}"; then return 0; fi
  cause=$(explain_failed_query "${database}")
  warn "could not leave out the generated columns of database ${database}, so copying a node may fail: ${cause}"
}

# Removes the temporary column lists that kept generated columns out of a node's copy. Exits on failure, because a
# leftover list would stop new columns from replicating, unnoticed by verification. Only warns if --open-node names
# all of the copied `nodes`, which are then opened without checks.
remove_temporary_column_lists() {
  local database="$1" nodes="${2:-}"
  local problem="could not remove the temporary column lists of database ${database}: "
  if set_temporary_column_lists "${database}" '[]'; then return 0; fi
  problem+=$(explain_failed_query "${database}")
  if ! should_open_unchecked "${database}" "${nodes}"; then
    die 75 "${problem}" 'check that each of its nodes has a primary, then run this script again'
  fi
  warn "${problem}. Remove them yourself: see Generated columns in replacing-hosts.md"
}
