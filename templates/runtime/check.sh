# ---- runtime: the read-only version, for check.sh

main() {
  begin_run "$@"
  if [[ -n "${OPTIONS[--before]:-}" ]]; then
    guard_phase "${OPTIONS[--before]}"
    exit 0
  fi
  preflight
  make_and_show_restore_plan
  exit 3
}

print_title() { if ! is_step_of_another_script; then info "${SCRIPT}"; fi; }

# If a phase has started check.sh, appends the log of check.sh to the log of that phase.
log_end_of_run() {
  if [[ -n "${PLAN_SCRATCH}" ]]; then cat -- "${LOG_FILE}" >>"${PLAN_SCRATCH}/log"; fi
}
