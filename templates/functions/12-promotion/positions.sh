# Keeps a node from applying transactions twice. Replaying WAL does not move a subscription's position, so on a replica and
# after a crash it is too early, and Spock resumes wherever the provider's slot is.

# Spock connects as soon as an instance is promoted, so the providers that are up have to be told before that.
advance_provider_slots() (
  local database="$1" name="$2" progress="$3"
  local stale provider slot position time leader hold sql
  # shellcheck disable=SC2034 # query_instance reads it. A lost provider may still have its leader key
  local query_seconds=5
  stale=$(jq -r 'to_entries[] | select(.value | .last_applied and .replayed_lsn > .lsn)
    | "\(.key) " + (.value | "\(.slot) \(.replayed_lsn) \(.last_applied)")' <<<"${progress}")
  if [[ -z "${stale}" ]]; then return 0; fi
  hold=$(get_hold_name)
  while read -r provider slot position time; do
    leader=$(read_etcd get --print-value-only "/patroni/${database}:${provider}/leader" </dev/null) || continue
    if is_one_of "${leader}" '' "${hold}"; then continue; fi
    sql=$(sql_advance_slot slot="${slot}" position="${position}" time="${time}")
    # Change: psql SELECT pg_current_xact_id() (an empty transaction)
    # Irreversible: psql SELECT pg_replication_slot_advance(...) (past the commits that the promoted instance has already)
    ask_instance "${database}" "${leader}" "${name}" "${sql}" >/dev/null &
  done <<<"${stale}"
  wait
)

# Corrects the subscriptions to the providers that are still away, on each primary that list_peers has found. Once
# for each database is enough.
advance_subscriptions() {
  local scope="$1"
  local database="${scope%%:*}" name instances instance sql missed
  local -A job_of=()
  # shellcheck disable=SC2034 # query_instance reads it
  local query_seconds=60
  if [[ ! -s "${SCRATCH}/profiles-${scope}" || -e "${SCRATCH}/advanced-${database}" ]]; then return 0; fi
  : >"${SCRATCH}/advanced-${database}"
  name=$(get_database "${database}" | jq -r .spec.database_name) || die_unreadable "${database}"
  instances=$(jq -r '.[].instance' "${SCRATCH}/profiles-${scope}")
  # Change: psql CREATE FUNCTION pg_temp. ... (to read the WAL)
  # Change: psql CREATE TEMP TABLE ...
  sql=$(sql_prepare_session && sql_list_wal && sql_advance_origins)
  for instance in ${instances}; do
    # Irreversible: psql SELECT pg_replication_origin_advance(...) (to the last commit that the node has applied)
    ask_instance "${database}" "${instance}" "${name}" "${sql}" >"${SCRATCH}/stale.${instance}" &
    job_of["${instance}"]="$!"
  done
  for instance in ${instances}; do
    wait "${job_of["${instance}"]}"
    missed=$(jq -r '. // ["the other nodes"] | join(", ")' "${SCRATCH}/stale.${instance}")
    if [[ -n "${missed}" ]]; then
      info "Could not correct where ${instance} resumes replication from ${missed}. Verification looks for commits applied twice"
    fi
  done
}
