# After a crash, a node may apply some commits twice. The search for such commits is limited to the current incident, so
# it needs to know when the incident began. The recovery host knows that time, and other hosts read it from etcd.

# Prints how many seconds ago the incident began, or fails.
get_incident_age() {
  local began now
  if [[ "${HOST}" == "${RECOVERY_HOST}" ]]; then
    began=$(get_incident_start) || return
  else
    began=$(get_published_incident_start) || return
  fi
  [[ -n "${began}" ]] || return
  now=$(date +%s) || return
  echo "$((now > began ? now - began : 0))"
}

# Prints when the incident began, in epoch seconds. This is normally the start of the current recovery. If other
# recoveries were attempted in the 24 hours before, the earliest attempt counts.
get_incident_start() {
  local current first file began
  if has_recovery_file id; then
    current=$(get_modification_time "${RUN_DIR}/id") || return
  else
    current=$(date +%s) || return
  fi
  first="${current}"
  for file in plan-recovery/*-[0-9]*/id; do # skips snapshots/, which may be on a hung mount
    if [[ ! -e "${file}" ]]; then continue; fi
    began=$(get_modification_time "${file}") || return
    if ((began < first && began > current - 86400)); then first="${began}"; fi
  done
  echo "${first}"
}

# Saves the time at which the incident began in etcd, where the other hosts can read it.
publish_incident_start() {
  local began
  began=$(get_incident_start)
  # Change: etcdctl put plan-recovery/began
  run etcdctl_timed put plan-recovery/began <<<"${RECOVERY_ID} ${began}"
}

# Prints the incident's start time as the recovery host saved it in etcd, or nothing if it is not there yet.
get_published_incident_start() {
  read_etcd get --print-value-only plan-recovery/began | awk -v id="${RECOVERY_ID}" '$1 == id { print $2 }'
}

# Exits unless the recovery host has verified the cluster. The proof is that it has saved the incident's start in etcd.
require_published_incident_start() {
  local began
  began=$(get_published_incident_start)
  if [[ -z "${began}" ]]; then
    die 78 'the recovery has not reached its verification' "first run bash recover.sh on ${RECOVERY_HOST}"
  fi
}
