# Each recovery has a directory on each host, RUN_DIR. These functions choose it and create it.

# Succeeds if the named file exists in RUN_DIR. To learn how far a recovery has come, use get_recovery_state instead.
has_recovery_file() {
  local name="$1"
  [[ -e "${RUN_DIR}/${name}" ]]
}

# Creates an empty file in RUN_DIR, or updates its time. Verification compares such times to a fraction of a second.
touch_recovery_file() {
  local name="$1"
  run touch -- "${RUN_DIR}/${name}"
  run flush_to_disk "${RUN_DIR}"
}

# Tells the operator that this script has nothing left to do, and exits with status 0.
exit_already_done() {
  if [[ -n "${PLAN_SCRATCH:-}" ]] || is_run_for_status; then exit 0; fi # the calling script says so itself
  if is_run_by_recover_sh; then narrate 'Already done'; else info "Already done. Next: ${NEXT}"; fi
  exit 0
}

# Exits successfully if this script has already finished for its target host, in the current recovery.
exit_if_done() {
  if has_recorded_step "${JOB}${TARGET:+-${TARGET}}"; then exit_already_done; fi
}

# Succeeds if this bundle may continue the recovery with the given ID. The recovery must have begun on RECOVERY_HOST,
# with this bundle or with one that differs only in its timeouts. Such bundles have different IDs (PLAN), so they are
# recognized by PLAN_FAMILY: a digest that ignores timeouts, and is part of every new recovery ID.
is_recovery_of_this_bundle() {
  local recovery_id="$1"
  [[ "${recovery_id}" =~ ^"${PLAN}"-[0-9]+\.[0-9a-f]+$ ]] \
    || [[ "${recovery_id}" =~ ^"${CLUSTER}-${RECOVERY_HOST}"-[0-9a-f]+-[0-9]+\."${PLAN_FAMILY}"[0-9a-f]+$ ]]
}

# Succeeds if the recovery with the given ID was begun with another bundle, whichever its recovery host is.
is_recovery_of_other_bundle() {
  local recovery_id="$1"
  [[ -n "${recovery_id}" && "${recovery_id}" != *-"${RUN_DIGEST}"-* && "${recovery_id}" != *."${PLAN_FAMILY}"* ]]
}

# Prints how the operator can recognize the bundle that began a recovery. The argument is the recovery's name or ID.
describe_bundle_of_recovery() {
  local without_number="${1%-*}"
  echo "the bundle whose recover.sh contains ${without_number##*-}"
}

# Prints a new ID for the recovery in RUN_DIR. The ID has a random suffix because the directory's name, PLAN-N, is not
# unique: a rebuilt machine counts from 1 again.
generate_recovery_id() {
  local random
  random=$(openssl rand -hex 6)
  echo "${RUN_DIR##*/}.${PLAN_FAMILY}${random}"
}

# Lets a bundle that was recompiled with other timeouts continue the current recovery. Sets PLAN, this bundle's ID, to
# the ID of the bundle that began the recovery, because the recovery's directory is named after that ID.
use_bundle_id_of_current_recovery() {
  local directory
  directory=$(get_current_recovery_dir plan-recovery)
  if [[ "${directory}" =~ -[0-9]+$ ]] && is_recovery_of_this_bundle "$(<"${directory}/id")"; then
    directory="${directory##*/}"
    PLAN="${directory%-*}"
  fi
}

# Sets RUN_DIR to this bundle's highest-numbered recovery directory, plan-recovery/PLAN-N. If none exists, N is 1.
select_latest_recovery_dir() {
  local directory latest=1
  use_bundle_id_of_current_recovery
  for directory in "plan-recovery/${PLAN}"-*; do
    if [[ "${directory#"plan-recovery/${PLAN}-"}" =~ ^[1-9][0-9]*$ ]] && ((BASH_REMATCH[0] > latest)); then
      latest="${BASH_REMATCH[0]}"
    fi
  done
  RUN_DIR="plan-recovery/${PLAN}-${latest}"
}

# Sets RUN_DIR to the directory of this host's most recent recovery. If another bundle began that recovery, or if there
# is none, uses the highest-numbered recovery directory of this bundle instead.
select_current_recovery_dir() {
  use_bundle_id_of_current_recovery
  RUN_DIR=$(get_current_recovery_dir plan-recovery)
  if [[ "${RUN_DIR}" != "plan-recovery/${PLAN}"-* ]]; then select_latest_recovery_dir; fi
}

# Sets RUN_DIR to the directory for a new recovery, by adding 1 to the number at the end of its name.
select_next_recovery_dir() { RUN_DIR="plan-recovery/${PLAN}-$((${RUN_DIR##*-} + 1))"; }

# Exits unless any rollback on this host has finished, and any cluster that an unfinished recovery has restored is down.
# Sets RUN_DIR for phase 1: to the latest recovery, or to a new one if the latest has already reached phase 4.
select_recovery_dir_for_phase_1() {
  local state
  select_latest_recovery_dir
  require_no_partial_rollback
  if is_phase_4_interrupted && [[ -z "${OPTIONS[--from]:-}${OPTIONS[--incident]:-}" ]]; then exit_already_done; fi
  if is_recovery_in_state started finished && load_credentials "${DATA_DIR}"; then
    state=$(probe_server "${HOST}")
    if [[ "${state}" == 'serving' ]]; then exit_already_done; fi
    if is_recovery_in_state started; then require_restored_cluster_down; fi
    warn "the cluster restored by recovery ${RUN_DIR##*-} is not serving. If a member is only restarting, wait for it instead of recovering again"
  fi
  if has_started_restored_cluster || is_recovery_abandoned; then select_next_recovery_dir; fi
  if ((${OPTIONS[--incident]:-0} > ${RUN_DIR##*-})); then RUN_DIR="plan-recovery/${PLAN}-${OPTIONS[--incident]}"; fi
}

# Exits if the cluster that this recovery has restored is running on another server. The cluster then has quorum, so a
# new recovery is unnecessary: the operator only has to wait for this host's Control Plane to start.
require_restored_cluster_down() {
  local host
  host=$(find_server_in_restored_cluster "${RUN_DIR##*/}")
  if [[ -n "${host}" ]]; then
    die 75 "${host} is serving the restored cluster, but ${HOST} is not" \
      "run this script again in a minute. If ${SERVICE} stays down, check its log"
  fi
}

# Prints another server that is serving the restored cluster, or nothing. The argument names the recovery, as PLAN-N.
find_server_in_restored_cluster() {
  local name="$1"
  local serving host published
  local other_cluster='authentication failed|user name is empty|certificate|no such file'
  probe_etcd_servers "${OTHER_SERVERS[*]}"
  serving=$(get_other_servers_in_state serving)
  for host in ${serving}; do
    if ! published=$(ETCDCTL_ENDPOINTS="${CLIENT_URL_OF["${host}"]}" \
      retry_once get_recovery_id_from_etcd 2>"${SCRATCH}/error"); then
      # The restored cluster accepts this host's credentials, so a server that rejects them is in another cluster. Skip
      # such a server. Skip it too if this host's credential files are missing.
      if has_match -iE "${other_cluster}" "${SCRATCH}/error"; then continue; fi
      die 75 "could not read whether etcd on ${host} belongs to the restored cluster: $(<"${SCRATCH}/error")" \
        'run this script again in a minute'
    elif [[ "${published%.*}" == "${name}" ]]; then
      echo "${host}"
      return
    fi
  done
}

# Succeeds if phase 4 was interrupted before it allowed this host's Control Plane to start. No other server can have
# joined by then, so running phase 4 again is enough. No new recovery is needed.
is_phase_4_interrupted() {
  if ! is_recovery_in_state started || ! has_recovery_file id || has_finished_phase_4; then return 1; fi
  [[ ! -d "${RUN_DIR%/*}/joined/$(<"${RUN_DIR}/id")" ]]
}

has_finished_phase_4() { has_recorded_step start; }

# Exits unless any rollback that was begun on this host has finished.
require_no_partial_rollback() {
  if is_recovery_in_state rolling-back; then
    die 78 'a rollback was interrupted on this host' 'finish it: run rollback.sh again'
  fi
}

# Exits unless every other recovery on this host has finished or been rolled back. An unfinished recovery must be dealt
# with first, because the etcd data that it has set aside may be the only complete copy.
require_no_unfinished_recovery() {
  local directory host command='bash recover.sh'
  for directory in plan-recovery/*-*; do # avoids snapshots/, which may be a network mount that hangs
    if [[ "${directory}" == "${RUN_DIR}" ]] || ! is_unfinished_recovery_dir "${directory}"; then continue; fi
    host=$(get_host_of_recovery "${directory##*/}")
    if is_one_of "${host}" "${OTHER_SERVERS[@]}"; then command+=" --recovery-host ${host}"; fi
    die 78 "${DATA_DIR}/${directory} belongs to an unfinished recovery" \
      "finish it with its own bundle (${command}), or roll it back with that bundle's rollback.sh"
  done
}

# Extracts the recovery host from a recovery's name or ID, which has the form CLUSTER-HOST-DIGEST-N[.SUFFIX].
get_host_of_recovery() {
  local without_cluster="${1#"${CLUSTER}-"}"
  printf '%s\n' "${without_cluster%-*-*}"
}

# Prints the recovery host of the latest recovery that this host took part in, or nothing. That recovery is found by its
# `id` file. If the file has been deleted, any recovery directory of this bundle is used instead.
get_latest_recovery_host() {
  local directory host
  directory=$(get_current_recovery_dir "${DATA_DIR}/plan-recovery")
  host=$(get_host_of_recovery "${directory##*/}")
  if is_one_of "${host}" "${RECOVERY_HOSTS[@]}"; then echo "${host}" && return; fi
  for host in "${RECOVERY_HOSTS[@]}"; do
    if has_any_file "${DATA_DIR}/plan-recovery/${CLUSTER}-${host}-${RUN_DIGEST}"-*; then echo "${host}" && return; fi
  done
}

# Sets HOST and RECOVERY_HOST, for a script that can run on any host. RECOVERY_HOST defaults to the recovery host of the
# latest recovery that this host took part in.
select_hosts_of_current_recovery() {
  local recorded
  select_local_host
  recorded=$(get_latest_recovery_host)
  select_recovery_host "${recorded:-${1:-}}"
}

# Succeeds if the recovery in a directory has stopped halfway. That means that the old etcd data is set aside, but the
# host has neither started with new data nor finished a rollback.
is_unfinished_recovery_dir() {
  local directory="$1"
  local state
  if [[ ! -e "${directory}/before/etcd" ]]; then return 1; fi
  state=$(get_recovery_state "${directory}") || abort
  if [[ "${state}" == 'cleared' ]]; then
    has_data_of_unfinished_rejoin
  else
    is_one_of "${state}" restored rolling-back
  fi
}

# Begins a recovery in RUN_DIR under a new ID, or continues the one that has already begun there.
begin_or_resume_recovery() {
  if has_recovery_file id; then RECOVERY_ID=$(<"${RUN_DIR}/id"); else RECOVERY_ID=$(generate_recovery_id); fi
  create_recovery_dir
}

# Succeeds if RUN_DIR belongs to the recovery RECOVERY_ID, and that recovery has not been abandoned.
is_recovery_dir_current() {
  has_recovery_file id && [[ "$(<"${RUN_DIR}/id")" == "${RECOVERY_ID}" ]] && ! is_recovery_abandoned
}

# Creates RUN_DIR for the recovery RECOVERY_ID, unless it already belongs to that recovery. Marks all earlier recoveries
# on this host as superseded, so that they can no longer be resumed or rolled back.
create_recovery_dir() {
  local directory suffix
  if is_recovery_dir_current; then return; fi
  if has_recovery_file id; then
    suffix=$(openssl rand -hex 4)
    run mv -T -- "${RUN_DIR}" "${RUN_DIR}.earlier.${suffix}"
  fi
  for directory in plan-recovery/*-*; do # avoids snapshots/, which may be a network mount that hangs
    if [[ "${directory}" != "${RUN_DIR}" && (-e "${directory}/id" || -d "${directory}/before") ]]; then
      RUN_DIR="${directory}" record_step_once superseded
    fi
  done
  run mkdir -p -- "${RUN_DIR}"
  run write_file "${RUN_DIR}/id" <<<"${RECOVERY_ID}"
}

# Succeeds if the start guard lets this host's Control Plane start. The guard requires the directory joined/RECOVERY_ID,
# which a server with old etcd data lacks. That directory is outside RUN_DIR, so that deleting RUN_DIR to free space
# does not block the Control Plane.
is_service_start_allowed() { [[ -d "plan-recovery/joined/${RECOVERY_ID}" ]]; }

# Creates the directory that the start guard requires, so that this host's Control Plane can start.
allow_service_start() {
  run mkdir -p -- "plan-recovery/joined/${RECOVERY_ID}"
  run flush_to_disk plan-recovery/joined
}

# Removes the directory that the start guard requires, so that the guard blocks this host's Control Plane again.
block_service_start() { run rm -df -- "plan-recovery/joined/${RECOVERY_ID}"; }

# Prints the ID of the recovery that restored this cluster, which is stored in the etcd key plan-recovery.
get_recovery_id_from_etcd() { etcdctl_timed get --print-value-only plan-recovery; }

# Exits unless etcd answers, accepts this host's certificate and password, and was restored with this bundle. Sets
# RECOVERY_ID and RUN_DIR from the ID that phase 4 has written to etcd.
require_restored_cluster() {
  local bundle finish="finish phases 1 to 4 first: on ${RECOVERY_HOST}, run bash recover.sh"
  export ETCDCTL_ENDPOINTS="${RECOVERY_ETCD}"
  if ! is_listening "${RECOVERY_ETCD}"; then die 75 "etcd at ${RECOVERY_ETCD} does not answer" "${finish}"; fi
  if ! { RECOVERY_ID=$(get_recovery_id_from_etcd); } 2>"${SCRATCH}/error"; then
    require_no_login_or_tls_error "$(<"${SCRATCH}/error")"
    die 75 "etcd at ${RECOVERY_ETCD} does not answer" "run this script again in a minute, or ${finish}"
  fi
  if is_recovery_of_other_bundle "${RECOVERY_ID}"; then
    bundle=$(describe_bundle_of_recovery "${RECOVERY_ID}")
    finish="to continue its latest recovery, use ${bundle}. For a new recovery, ${finish}"
  fi
  if ! is_recovery_of_this_bundle "${RECOVERY_ID}"; then
    die 78 "the cluster at ${RECOVERY_ETCD} was not restored with this bundle" \
      "${finish}. If another server is the recovery host, run recover.sh there. If quorum was never lost, just start the hosts that are down"
  fi
  RUN_DIR="plan-recovery/${RECOVERY_ID%.*}"
  require_matching_recovery_number
}

# Exits with specific advice if an error from etcdctl shows a rejected password or a failed TLS handshake.
require_no_login_or_tls_error() {
  local error="$1"
  if is_login_denied "${error}"; then
    die 78 "the cluster rejects ${HOST}'s password: authentication failed" "${REJOIN_ADVICE}"
  elif [[ "${error}" =~ tls:\ [^\"\\]* ]]; then
    die 78 "the TLS handshake with ${RECOVERY_ETCD} failed: ${BASH_REMATCH[0]}" \
      "correct the clock (date). If the clock is right and the certificates are damaged, ${REJOIN_ADVICE}"
  fi
}

# Exits if --incident names a different recovery than the one in RUN_DIR.
require_matching_recovery_number() {
  local number="${RUN_DIR##*-}"
  if [[ "${OPTIONS[--incident]:-${number}}" != "${number}" ]]; then
    die 78 "the latest recovery is number ${number}, not ${OPTIONS[--incident]}" 'leave out --incident'
  fi
}
