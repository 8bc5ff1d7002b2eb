# Postgres admits its superuser only from the hosts of its own database. So a database without an instance on the
# recovery host is verified on a host that has one. That host saves its report in etcd, where the recovery host reads it.

# Exits if a database lacks such a report, and names a host that can make one.
exit_if_another_host_must_verify() {
  local reports="$1"
  local fields host databases
  fields=$(jq -sr 'map({id, host: (.findings[] | select(.rule == "elsewhere").about[0])})
    | group_by(.host)[0] | values | "\(.[0].host) \(map(.id) | sort | join(", "))"' <<<"${reports}")
  if [[ -z "${fields}" ]]; then return 0; fi
  read -r host databases <<<"${fields}"
  add_to_summary elsewhere host="${host}"
  if is_run_by_recover_sh; then exit 75; fi # recover.sh sends the operator there
  die 75 "${HOST} cannot query these databases, because it has no instance of them: ${databases}" \
    "on ${host}, run bash recover.sh. Then run this script again"
}

# Verifies databases for the recovery host. An earlier report is deleted first, so that it cannot hide a new fault.
verify_databases_for_recovery_host() {
  local databases=("$@")
  local database report
  for database in "${databases[@]}"; do
    # Change: etcdctl del plan-recovery/reports/<database>
    run etcdctl_timed del "plan-recovery/reports/${database}"
  done
  examine_and_report_databases "${databases[*]}"
  for database in "${databases[@]}"; do
    report=$(jq -c --arg id "${database}" --arg recovery "${RECOVERY_ID}" \
      'select(.id == $id and all(.findings[].status; IN("broken", "unknown") | not))
      | {$recovery, host: .run.host, saved_at: (now | floor), fingerprint, counts, findings}' <<<"${REPORTS}")
    # Change: etcdctl put plan-recovery/reports/<database>
    if [[ -n "${report}" ]]; then run etcdctl_timed put "plan-recovery/reports/${database}" <<<"${report}"; fi
  done
  require_healthy_databases "${REPORTS}"
}
