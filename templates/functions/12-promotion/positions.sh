# Keeps a promoted node from applying replicated transactions twice.
#
# Problem: WAL replay does not advance a subscription's replication origin, so the origin is too low on a replica or
# after a crash. Spock then resumes at the provider's slot, and may receive commits that the node has already applied.
# Rule: if the provider is up, its slot is advanced before the promotion. Otherwise the subscription's origin is
# advanced after the promotion.
# Reason: with either change, replication resumes after the last applied commit. The change must be made before Spock
# reconnects.

# Advances each running provider's slot past the commits that the replica has already applied. This has to precede the
# promotion, because Spock connects to the providers as soon as the replica is promoted.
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
  ask_instances 5 "${database}" "${name}" "${statements[@]}" >/dev/null # waits only 5 s, because a provider may be lost
}

# On each given primary, advances the replication origin of every subscription whose provider is still down. The
# subscription then resumes after the last commit that it has applied, instead of applying commits twice.
advance_subscription_origins() {
  local database="$1" name="$2" primaries="$3"
  local sql instance missed
  # Change: psql CREATE FUNCTION pg_temp. ... (to read the WAL)
  # Change: psql CREATE TEMP TABLE ...
  # Irreversible: psql SELECT pg_replication_origin_advance(...) (to the last commit that the node has applied)
  sql="${SQL_PREPARE_SESSION}${SQL_LIST_WAL}${SQL_ADVANCE_ORIGINS}"
  ask_instances 60 "${database}" "${name}" "${primaries}" missed "${sql}" \
    | jq -r 'to_entries[] | "\(.key) \(.value.missed // ["the other nodes"] | select(. != []) | join(", "))"' \
    | while read -r instance missed; do
      info "Could not correct the position at which ${instance} resumes replication from ${missed}. Verification will look for commits that were applied twice"
    done
}
