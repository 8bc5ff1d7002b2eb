# Works out how far a recovery has come on this host, from its record of finished steps.
# Two facts count even if the record lacks them: the original data has been set aside, and the start guard is open. A
# power cut can come between a change and its line in the record, and the record may have been deleted by accident.

# Prints the state of the recovery in a directory. That is its stage (see get_recovery_stage), or one of these:
#   quorum-intact   the recovery only replaces hosts of a cluster that has kept its quorum, so nothing was restored
#   superseded      a later recovery has begun
#   rolling-back    a rollback has begun
#   rolled-back     the rollback has finished
get_recovery_state() {
  local RUN_DIR="$1"
  local -A RECORDED
  load_step_record || return
  if [[ -n "${RECORDED['quorum-intact']:-}" ]]; then
    echo quorum-intact
  elif [[ -n "${RECORDED[superseded]:-}" ]]; then
    echo superseded
  elif [[ -n "${RECORDED[undo]:-}" ]]; then
    echo rolled-back
  elif [[ -e "${RUN_DIR}/undone" ]]; then
    echo rolling-back
  else
    get_recovery_stage "${RUN_DIR}"
  fi
}

# Prints the furthest stage that the recovery in a directory has reached, even if it was rolled back or superseded.
#   on the recovery host   none, begun, restored, started (the restored cluster may have accepted writes), finished
#   on any other host      none, begun, cleared (the host has set its old etcd data aside), rejoined
get_recovery_stage() {
  local RUN_DIR="$1"
  local -A RECORDED
  load_step_record || return
  if [[ -n "${RECORDED[verify]:-}" ]]; then
    echo finished
  elif [[ -n "${RECORDED[started]:-}${RECORDED[start]:-}" ]] || has_allowed_restored_etcd_start "${RUN_DIR}"; then
    echo started
  elif [[ -n "${RECORDED[reattach]:-}${RECORDED[join]:-}" ]] \
    || [[ -n "${RECORDED['client-clear']:-}${RECORDED['client-restart']:-}" ]]; then
    echo rejoined
  elif [[ -n "${RECORDED[cleared]:-}" ]]; then
    echo cleared
  elif [[ -n "${RECORDED[restore]:-}${RECORDED[rewrite]:-}" || -e "${RUN_DIR}/before/etcd" ]]; then
    echo restored
  elif [[ -n "${RECORDED[prepare]:-}" ]] || has_any_file "${RUN_DIR}"/{id,before}; then
    echo begun
  else
    echo none
  fi
}

# Succeeds if this is the recovery host, and phase 4 has allowed its Control Plane to start. Two things must exist:
#   joined/RECOVERY_ID   the directory that the start guard requires. Phase 4 creates it, but so does a rejoining host
#   source               a file that only the recovery host has
has_allowed_restored_etcd_start() {
  local directory="$1"
  [[ -e "${directory}/source" && -s "${directory}/id" && -d "${directory%/*}/joined/$(<"${directory}/id")" ]]
}

# Prints the directory of the latest recovery under plan-recovery/, whichever bundle began it, or nothing. Recoveries
# are compared by modification time, because their numbers restart at 1 on a rebuilt recovery host.
get_current_recovery_dir() {
  local parent="$1"
  local RUN_DIR current=''
  local -A RECORDED
  for RUN_DIR in "${parent}"/*-[0-9]*; do # avoids snapshots/, which may be a network mount that hangs
    if [[ ! -e "${RUN_DIR}/id" ]]; then continue; fi
    load_step_record || return
    if [[ -n "${RECORDED[superseded]:-}" ]]; then continue; fi
    if [[ -z "${current}" || "${RUN_DIR}/id" -nt "${current}/id" ]]; then current="${RUN_DIR}"; fi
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
