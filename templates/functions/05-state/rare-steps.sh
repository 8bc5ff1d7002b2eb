# Exits unless check.sh or one of phases 1 to 4 has started this script to take one of the given steps. Sets RUN_DIR.
# During phase 1, also loads the restore plan from the temporary directory, because it has not been saved in RUN_DIR yet.
require_started_by_phase() {
  if [[ -z "${PLAN_SCRATCH}" ]] || ! is_one_of "${OPTIONS[--step]:-}" "$@"; then
    die 64 'do not run this script directly: phases 1 to 4 start it when they need it' 'run bash recover.sh'
  fi
  select_current_recovery_dir
  if [[ ! -e "${SCRATCH}/restore-plan.json" ]]; then return 0; fi
  load_restore_plan "${SCRATCH}/restore-plan.json" 'run bash recover.sh again'
  RUN_DIR="plan-recovery/${RESTORE[recovery]}"
}

# Succeeds if the calling phase has asked for this step, with --step.
is_step() {
  local step="$1"
  [[ "${OPTIONS[--step]}" == "${step}" ]]
}
