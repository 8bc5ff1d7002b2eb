# Works out how far a recovery has come on this host, from the marker files in the recovery's directory.
# A stage leaves several marker files, and any one of them is enough. Deleting one by accident therefore does not make a
# script repeat the stage. The file names that earlier releases used count too.

# Succeeds if a recovery's directory shows that any of the given jobs (scripts, like `verify`) finished for this host.
has_finished_job() {
  local directory="$1" job
  for job in "${@:2}"; do
    if has_finished_job_for "${HOST}" "${directory}" "${job}"; then return 0; fi
  done
  return 1
}

# Succeeds if a job (a kind of script) has finished for the given host, and so has left the file JOB.HOST.done. Earlier
# releases named that file after the script, as in 05-remove-host-2-on-host-1.sh.done.
has_finished_job_for() {
  local host="$1" directory="$2" job="$3"
  local script="${job#client-}"
  if [[ "${job}" == 'clients' ]]; then script='start-clients'; fi
  if [[ "${host}" != "${HOST}" ]]; then script+="-${host}"; fi
  has_any_file "${directory}/${job}.${host}.done" \
    "${directory}"/{,[0-9][0-9]{,[0-9]{,[0-9]}}-}"${script}-on-${HOST}.sh.done"
}

# Prints the state of the recovery in a directory. The state is normally the furthest stage that the recovery has
# reached (see get_recovery_stage). These special states take precedence:
#   quorum-intact   the recovery only replaces hosts of a cluster that has kept its quorum, so nothing was restored
#   superseded      a later recovery has begun
#   rolling-back    a rollback has begun
#   rolled-back     the rollback has finished
get_recovery_state() {
  local directory="$1"
  if [[ -e "${directory}/quorum-intact" ]]; then
    echo quorum-intact
  elif [[ -e "${directory}/superseded" ]]; then
    echo superseded
  elif has_finished_job "${directory}" undo || [[ "${directory##*/}" == *.undone* ]]; then
    echo rolled-back
  elif [[ -e "${directory}/undone" ]]; then
    echo rolling-back
  else
    get_recovery_stage "${directory}"
  fi
}

# Prints the furthest stage that the recovery in a directory has reached, even if it was later rolled back or
# superseded.
#   on the recovery host   none, begun, restored, started (the restored cluster may have accepted writes), finished
#   on any other host      none, begun, cleared (the host has set its old etcd data aside), rejoined
get_recovery_stage() {
  local directory="$1"
  if has_finished_job "${directory}" verify || [[ -e "${directory}/closed" ]]; then
    echo finished
  elif [[ -e "${directory}/started" ]] || has_finished_job "${directory}" start \
    || has_allowed_restored_etcd_start "${directory}"; then
    echo started
  elif has_finished_job "${directory}" reattach join client-clear client-restart \
    || [[ -e "${directory}/returned" ]]; then
    echo rejoined
  elif [[ -e "${directory}/cleared" ]]; then
    echo cleared
  elif [[ -e "${directory}/before/etcd" ]] || has_finished_job "${directory}" restore rewrite; then
    echo restored
  elif has_any_file "${directory}"/{id,before} || has_finished_job "${directory}" prepare; then
    echo begun
  else
    echo none
  fi
}

# Succeeds if this is the recovery host, and phase 4 has allowed its Control Plane to start. Two things must exist:
#   joined/RECOVERY_ID   the directory that the start guard requires. Phase 4 creates it, but so does a rejoining host
#   source               a marker file that only the recovery host has
has_allowed_restored_etcd_start() {
  local directory="$1"
  [[ -e "${directory}/source" && -s "${directory}/id" && -d "${directory%/*}/joined/$(<"${directory}/id")" ]]
}

# Prints the directory of the latest recovery under plan-recovery/, whichever bundle began it, or nothing. Recoveries
# are compared by modification time, because their numbers restart at 1 on a rebuilt recovery host.
get_current_recovery_dir() {
  local parent="$1"
  local directory current=''
  for directory in "${parent}"/*-[0-9]*; do # avoids snapshots/, which may be a network mount that hangs
    if [[ ! -e "${directory}/id" || -e "${directory}/superseded" ]]; then continue; fi
    if [[ -z "${current}" || "${directory}/id" -nt "${current}/id" ]]; then current="${directory}"; fi
  done
  printf '%s\n' "${current}"
}

# Succeeds if the recovery in RUN_DIR is in one of these states.
is_recovery_in_state() {
  local state
  state=$(get_recovery_state "${RUN_DIR}") || abort
  is_one_of "${state}" "$@"
}

# Succeeds if the recovery in RUN_DIR cannot be continued: it was rolled back or superseded, or restored nothing.
is_recovery_abandoned() { is_recovery_in_state rolling-back rolled-back superseded quorum-intact; }

# Succeeds if the furthest stage that the current recovery has reached, such as `restored`, is one of the arguments.
has_recovery_stage() {
  local stage
  stage=$(get_recovery_stage "${RUN_DIR}") || abort
  is_one_of "${stage}" "$@"
}

has_started_restored_cluster() { has_recovery_stage started finished; }
