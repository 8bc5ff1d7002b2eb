# ---- runtime: the read-only version, for check.sh

main() {
  begin_run "$@"
  preflight
  make_and_show_restore_plan
  exit 3
}

print_title() { if ! is_step_of_another_script; then info "${SCRIPT}"; fi; }

# If phase 1 has started check.sh, appends the log of check.sh to the log of phase 1.
log_end_of_run() {
  if [[ -n "${PLAN_SCRATCH}" ]]; then cat -- "${LOG_FILE}" >>"${PLAN_SCRATCH}/log"; fi
}
