# Keeps a node from applying transactions twice. Replaying WAL does not move a subscription's position, so on a replica and
# after a crash it is too early, and Spock resumes wherever the provider's slot is.

# Spock connects as soon as an instance is promoted, so the providers that are up have to be told before that.
advance_provider_slots() {
  local database="$1" name="$2" progress="$3"
  local stale provider slot position time leader sql
  local -a statements=()
  stale=$(jq -r 'to_entries[] | select(.value | .last_applied and .replayed_lsn > .lsn)
    | "\(.key) " + (.value | "\(.slot) \(.replayed_lsn) \(.last_applied)")' <<<"${progress}") || return
  if [[ -z "${stale}" ]]; then return 0; fi
  while read -r provider slot position time; do
    leader=$(read_etcd get --print-value-only "/patroni/${database}:${provider}/leader" </dev/null) || return
    if is_one_of "${leader}" '' plan-recovery-hold; then continue; fi
    # Change: psql SELECT pg_current_xact_id() (an empty transaction)
    # Irreversible: psql SELECT pg_replication_slot_advance(...) (past the commits that the promoted instance has already)
    sql=$(sql_advance_slot slot="${slot}" position="${position}" time="${time}") || return
    statements+=("${leader}" advanced "${sql}")
  done <<<"${stale}"
  ask_instances 5 "${database}" "${name}" "${statements[@]}" >/dev/null # a lost provider may still have its leader key
}

# Corrects the subscriptions of these primaries to the providers that are still away.
advance_subscriptions() {
  local database="$1" name="$2" primaries="$3"
  local sql instance missed
  # Change: psql CREATE FUNCTION pg_temp. ... (to read the WAL)
  # Change: psql CREATE TEMP TABLE ...
  # Irreversible: psql SELECT pg_replication_origin_advance(...) (to the last commit that the node has applied)
  sql=$(sql_prepare_session && sql_list_wal && sql_advance_origins)
  ask_instances 60 "${database}" "${name}" "${primaries}" missed "${sql}" \
    | jq -r 'to_entries[] | "\(.key) \(.value.missed // ["the other nodes"] | select(. != []) | join(", "))"' \
    | while read -r instance missed; do
      info "Could not correct where ${instance} resumes replication from ${missed}. Verification looks for commits applied twice"
    done
}
